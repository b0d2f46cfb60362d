"""The directory and the drives of `objstore join`: the default of the first, and the check for typos in the second."""

import difflib
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from string import digits

from objstore.cli.cluster.arguments import SCHEMES
from objstore.cli.environment import value_of
from objstore.cli.terminal import CommandError, Terminal
from objstore.runtime.disk import presence

SYSTEM_DIRECTORY = Path("/var/lib/objstore")
_SIMILARITY_MIN = 0.5
"""One wrong character in a name such as d1 must count."""
_CANDIDATES_MAX = 5


def default_directory(environ: Mapping[str, str]) -> Path:
    """Returns OBJSTORE_CLUSTER, or else the system's directory, or one in the home of a user who cannot write there."""
    text = value_of(environ, "OBJSTORE_CLUSTER")
    if text and not text.startswith(SCHEMES):
        return Path(text)
    # An existing directory may be another user's node, beside which no second one should appear unnoticed.
    if presence.is_reachable(SYSTEM_DIRECTORY) or os.access(SYSTEM_DIRECTORY.parent, os.W_OK):
        return SYSTEM_DIRECTORY
    home = Path(environ.get("HOME") or Path.home())
    return Path(environ.get("XDG_STATE_HOME") or home / ".local" / "state") / "objstore" / "node"


def check_missing_drives(paths: Sequence[Path], root: Path, terminal: Terminal) -> None:
    """Raises CommandError unless the drives that do not exist may be created.

    A person is asked. Scripts rely on the creation, so they are only refused a path that resembles an unused drive.
    `root` is the node's directory, which is none.
    """
    given = [Path(os.path.abspath(path.expanduser())) for path in paths]
    for path in (path for path in given if not presence.lexists(path)):
        meant = next((each for each in _similar(path) if each not in (*given, root) and _is_empty(each)), None)
        question = f"{path} does not exist. Create it, and store data on the file system that it is on?"
        if meant is not None or (terminal.is_interactive and not terminal.confirm(question)):
            raise CommandError(
                f"{path}: does not exist{f'; did you mean {meant}?' if meant else '.'} Correct --drives, mount the "
                f"drive, or create the directory with: mkdir -p {shlex.quote(str(path))}"
            )


def _similar(path: Path) -> Iterator[Path]:
    """Yields the paths that differ slightly in the first name that does not exist."""
    parent = next(each for each in path.parents if presence.lexists(each))
    name, *rest = path.relative_to(parent).parts
    with suppress(OSError):
        for other in difflib.get_close_matches(name, os.listdir(parent), _CANDIDATES_MAX, _SIMILARITY_MIN):
            # Numbered parents, such as node1 and node2, belong to several nodes on one machine.
            if not (rest and other.rstrip(digits) == name.rstrip(digits)):
                yield parent.joinpath(other, *rest)


def _is_empty(path: Path) -> bool:
    with suppress(OSError):
        return set(os.listdir(path)) <= {"lost+found"}
    return False
