"""objstore confirm-time DIR: accepts the time of a clock that has jumped."""

import argparse

from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.local.time_record import TimeRecord
from objstore.cluster.status.clock import describe_lead
from objstore.core.errors import LockTimeout

EXAMPLE = """\
example:
  objstore confirm-time

After a jump of the clock, or a pause of more than 14 days, a node suspends lifecycle rules, the trash, expiry and the
end of locks. Check the clock first: whatever is due by its time will be deleted.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    try:
        before = TimeRecord.of(directory).confirm()
    except LockTimeout as error:
        raise CommandError(f"{error}; try again", code=FAILED) from None
    lead_s = 0.0 if before is None else before.lead_s
    terminal.note(directory=str(directory.root), lead_s=round(lead_s))
    terminal.say(
        f"confirmed the clock, which was {describe_lead(lead_s)}" if lead_s else "the time is already confirmed"
    )
    return OK
