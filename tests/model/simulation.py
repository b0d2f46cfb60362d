"""Runs programs in the simulator, each in a forked child, so that the same program always gives the same run."""

import _strptime  # noqa: F401  (every run would import it)
import gc
import json
import logging
import os
import resource
import signal
import sys
import tempfile
import time
import traceback
from dataclasses import asdict
from pathlib import Path

from tests.sim import host

host.install()

import eventlet  # noqa: E402  (objstore may be imported only now)
from greenlet import getcurrent  # noqa: E402

from objstore.runtime.config.factories import FILTER_GROUP, installed  # noqa: E402
from objstore.storage.erasure.library import driver_of  # noqa: E402
from tests.model.mutations import MUTATIONS  # noqa: E402
from tests.model.outcome import Outcome, play  # noqa: E402
from tests.model.program import Program  # noqa: E402
from tests.model.simulated import SCHEME, SimulatedClusters  # noqa: E402
from tests.sim import run  # noqa: E402

_CPU_S_MAX = 120
_FILTERS = """catch_errors gatekeeper s3api listing_formats bulk tempauth copy container_quotas account_quotas slo dlo
versioned_writes symlink keymaster encryption metrics"""


def prepare() -> None:
    """Loads what every run needs, once."""
    driver_of(SCHEME)
    for name in _FILTERS.split():
        installed().load(FILTER_GROUP, name)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    gc.collect()
    gc.freeze()
    gc.disable()


def simulate(program: Program, mutation: str = "", *, traces: bool = False) -> Outcome:
    """traces: The log also has every message between servers."""
    receiving, sending = os.pipe()
    sys.stdout.flush()
    memory = run.MEMORY if run.is_memory(run.MEMORY) else None
    with tempfile.TemporaryDirectory(dir=memory, prefix=f"model-{time.perf_counter_ns()}-") as root:
        if not (pid := os.fork()):
            try:
                with open(sending, "w") as file:
                    json.dump(asdict(_child(program, mutation, Path(root), traces)), file)
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(0)
        os.close(sending)
        with open(receiving) as file:
            text = file.read()
        usage = os.wait4(pid, 0)[2]
    outcome = Outcome(**json.loads(text)) if text else Outcome("crash", "the run has ended without a result")
    outcome.cpu_s = usage.ru_utime + usage.ru_stime
    return outcome


def _child(program: Program, mutation: str, root: Path, traces: bool) -> Outcome:
    runner = getcurrent()  # Another thread may swallow the exception.
    signal.signal(signal.SIGPROF, lambda *_: runner.throw(host.Stuck(f"more than {_CPU_S_MAX} CPU-seconds")))
    signal.setitimer(signal.ITIMER_PROF, _CPU_S_MAX)
    setup, log = dict(program.setup), []
    watched = run.begin(setup.pop("seed", 1), root.parent)
    if traces:
        host.HOST.trace = lambda text: log.append(f"#     {host.HOST.now_s:.5f} {text!r:.300}")
    else:
        logging.getLogger("objstore").setLevel(logging.WARNING)
    if mutation:
        MUTATIONS[mutation]()
    driver = SimulatedClusters(root, watched.problems, **setup)
    outcome = play(program, driver, host.Stuck, host.Ended, eventlet.Timeout, log=log)
    outcome.text += "".join(f"\n{each}" for each in watched.problems[:1] if each not in outcome.text)
    for cluster in driver.clusters:
        outcome.counts |= {name: outcome.counts.get(name, 0) + count for name, count in (+cluster.counts).items()}
    return outcome
