"""The result of one run of a program."""

import traceback
from dataclasses import dataclass, field

from tests.model.driver import Driver
from tests.model.program import Program
from tests.model.runner import Mismatch, Runner


@dataclass
class Outcome:
    """kind: What has failed, or "" if the run has passed. counts, log: Those of the runner."""

    kind: str = ""
    text: str = ""
    counts: dict[str, int] = field(default_factory=dict)
    log: list[str] = field(default_factory=list)
    cpu_s: float = 0.0


def play(program: Program, driver: Driver, *failures: type[BaseException], log: list[str] | None = None) -> Outcome:
    """failures: The exceptions that end a run, besides the ordinary ones."""
    runner, outcome = Runner(driver), Outcome()
    runner.log = runner.log if log is None else log
    try:
        runner.play(program)
    except Mismatch as mismatch:
        outcome.kind, outcome.text = mismatch.kind, str(mismatch)
    except (Exception, *failures) as error:
        outcome.kind, outcome.text = f"crash {type(error).__name__}", "".join(traceback.format_exception(error)[-4:])
    outcome.counts, outcome.log = dict(+runner.counts), runner.log
    return outcome
