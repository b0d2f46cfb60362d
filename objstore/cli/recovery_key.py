"""objstore recovery-key: shows or replaces the key that opens the copy of the configuration on the drives."""

import argparse

from objstore.admin import journal
from objstore.admin.node.drive_keeper import keep_now
from objstore.cli.cluster.arguments import add_optional_directory, directory_or_default, existing_directory
from objstore.cli.minio.directory_place import DirectoryPlace
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.recovery.recovery_key import create_recovery_key, read_recovery_key
from objstore.runtime.disk.fs import Fs

EXAMPLE = """\
example:
  objstore recovery-key
  OBJSTORE_RECOVERY_KEY=KEY objstore up ~/cluster --drives /mnt/a /mnt/b   restore a lost directory

Keep the key away from the machine. With it, any one drive reveals all secrets of the cluster. Each node has its own.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_optional_directory(parser)
    parser.add_argument("--new", action="store_true", help="replace the key; the old one opens no later copy")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory_or_default(arguments, terminal.environ)
    directory = existing_directory(arguments)
    try:
        key = "" if arguments.new else read_recovery_key(directory.etc)
        is_new, key = not key, key or create_recovery_key(directory.etc, Fs())
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}", code=FAILED) from None
    terminal.note(recovery_key=key)
    terminal.say(key)
    if not is_new:
        return OK
    journal.note(directory, journal.current_author(terminal.environ), "recovery-key", "--new")
    for problem in keep_now(directory):
        terminal.report_problem(problem)
    if directory.is_disposable:  # A new container needs the key that the drives carry.
        DirectoryPlace(directory).record(terminal.report_problem)
    return OK
