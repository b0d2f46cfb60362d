"""Makes a command or the console wait until the drives have its changes of DIR/etc.

A container of `objstore server` with several drives loses its directory whenever it is replaced, and a system disk can
fail at any time. A change that only the directory has, such as the removal of a user, would then be undone.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.etc_files import EtcSignature, NotCopied, signature_of
from objstore.runtime.process import expendable
lazy from objstore.admin.node.drive_keeper import copy_change  # Most commands change nothing.


@contextmanager
def changes_on_drives(directory: ClusterDirectory, warn: Callable[[str], None]) -> Iterator[None]:
    """Copies DIR/etc to the drives after a block that has changed it, also if the block fails halfway.

    Raises NotCopied if no drive takes the copy although the directory is disposable. Other failures are warnings.
    """
    before = _signature(directory)
    try:
        yield
    except Exception:
        with suppress(NotCopied):
            _copy_if_changed(directory, before, warn)
        raise
    _copy_if_changed(directory, before, warn)


def _copy_if_changed(directory: ClusterDirectory, before: EtcSignature | None, warn: Callable[[str], None]) -> None:
    if before is None or _signature(directory) == before:
        return
    is_safe, problems = expendable.result_of(partial(copy_change, directory))
    if not is_safe and directory.is_disposable:
        raise NotCopied(
            f"the change is in effect, but no drive has it, so a new container would undo it ({problems[0]}); "
            "a running node copies it as soon as it can"
        )
    for problem in problems:
        warn(f"warning: {problem}")


def _signature(directory: ClusterDirectory) -> EtcSignature | None:
    try:
        return signature_of(directory.etc)
    except NotCopied, OSError:  # There is no cluster yet, or the command reports the problem.
        return None
