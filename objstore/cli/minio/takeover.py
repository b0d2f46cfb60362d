"""objstore server on MinIO's drives: decides which import must precede the start.

The data goes into a hidden folder on each drive, which then serves as the drive. Until one drive has the import's
result, the cluster runs only for the import, on a port that no client knows. See doc/decisions/0080-minio-drives.md.
"""

import argparse
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.cluster.options.declared import Declaration
from objstore.cli.environment import option_value
from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.migrate.importing.takeover_files import MANUAL, MOVE, MOVE_PARTIAL, PARTIAL, VARIABLE, TakeoverFiles
from objstore.ring.identity.drive_label import read_labels
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.minio_drives import MOVE_FILE, OWN_FOLDER, SYSTEM_FOLDER
from objstore.runtime.process import current
lazy from objstore.cli.minio.continuing import continue_import
lazy from objstore.cli.minio.copying import TakeoverRun, as_command_error, copy_all
lazy from objstore.cli.minio.moving import move_all, retry_all

_COPY, _CONTINUE, _RETRY = "copy", "continue", "retry"
_MODES = (
    dict.fromkeys(("1", "true", "yes", "on"), (_COPY, False))
    | dict.fromkeys(("", "0", "false", "no", "off"), ("", False))
    | {PARTIAL: (_COPY, True), _CONTINUE: (_CONTINUE, True), MOVE: (MOVE, False), MOVE_PARTIAL: (MOVE, True)}
)
"""The kind of import for each value of the variable, and whether it accepts that items are left out."""
_TAKEOVER_S_MAX = 365 * 86_400
"""The start time that systemd is asked to allow. A takeover lasts as long as its data needs, and it cannot renew a
shorter time from a thread, because this process forks the cluster."""
_ELSEWHERE = "start objstore on empty drives, and copy the data with objstore import"


def plan(named: Sequence[Path], terminal: Terminal, *, has_peers: bool) -> tuple[Sequence[Path], PendingImport | None]:
    """Returns the cluster's drives, and the import that must precede its start. Raises CommandError."""
    text = option_value(terminal.environ, VARIABLE)
    if text.lower() not in _MODES:
        expected = f"true, {PARTIAL}, {_CONTINUE}, {MOVE}, {MOVE_PARTIAL} or false"
        raise CommandError(f"{VARIABLE}={text!r:.80}: expected {expected}", code=USAGE)
    files, (kind, accepts_losses) = TakeoverFiles(named), _MODES[text.lower()]
    own, minios = files.own, files.minios
    has_begun = any(map(presence.is_usable_dir, own))
    if files.is_moved and not files.result:
        return own, _resumed_move(
            files, terminal, accepts_losses=(kind, accepts_losses) == (MOVE, True), has_peers=has_peers
        )
    if not has_begun and (not minios or any(map(_is_drive_of_cluster, named))):
        return named, None
    if result := files.result:
        files.record(result)  # A drive may have been replaced, or the last start may have been killed halfway.
        if minios and (kind, result) == (_CONTINUE, PARTIAL) and not has_peers:
            return own, PendingImport(files, kind, accepts_losses)
        files.end_continuation()
        if not has_peers and (files.retry_notes() or (files.is_moved and files.is_retry_due)):
            return own, PendingImport(files, _RETRY, (kind, accepts_losses) == (MOVE, True))
        if minios and kind == MOVE and not files.is_moved:
            terminal.report_problem(f"warning: {VARIABLE}={text} is ignored, because the data has already been copied")
        if minios:
            terminal.report_problem(files.reminder())
        return own, None
    if not minios:
        raise CommandError(
            f"{named[0]}: the import has not ended, but MinIO's files are gone; restore them, or remove {OWN_FOLDER} "
            "from each drive to start without any data"
        )
    if has_peers:
        raise CommandError(f"{minios[0]}: MinIO's data on several hosts cannot be taken over; {_ELSEWHERE}")
    if kind in ("", _CONTINUE):
        state = "whose import has not ended" if has_begun else "which objstore has not touched"
        raise CommandError(
            f"{minios[0]}: holds MinIO's data ({SYSTEM_FOLDER}), {state}",
            f"to take it over, stop MinIO and set {VARIABLE}=true: objstore then copies the buckets and users into "
            f"{minios[0] / OWN_FOLDER}, which needs as much space again, and serves them",
            "MinIO's files stay unchanged, so you can go back to MinIO until you remove them",
            f"alternatively, {_ELSEWHERE}, or move it with {VARIABLE}={MOVE}, which ends the way back to MinIO "
            f"(see {MANUAL})",
        )
    for drive in named:
        if presence.is_usable_dir(drive) and not os.access(drive, os.W_OK):
            raise CommandError(
                f"{drive}: user {os.getuid()} cannot write to it; run objstore as MinIO's user, or use the image "
                "objstore:minio, which runs as root"
            )
    return own, PendingImport(files, kind, accepts_losses)


def _resumed_move(
    files: TakeoverFiles, terminal: Terminal, *, accepts_losses: bool, has_peers: bool
) -> PendingImport | None:
    """Whatever the variable says, no start serves or copies before the move has ended. Raises CommandError."""
    first = files.named[0]
    if not files.has_mark:
        raise CommandError(
            f"{first}: objstore has moved MinIO's data into {OWN_FOLDER}, but no drive has that folder with its file "
            f"{MOVE_FILE}; restore the folder, because it has the only copy"
        )
    if has_peers:
        raise CommandError(f"{first}: the move of MinIO's data has not ended; continue it on this host alone")
    if files.minios:
        return PendingImport(files, MOVE, accepts_losses)
    if not accepts_losses:
        raise CommandError(
            f"{first}: the move has not ended, but {SYSTEM_FOLDER} is gone; restore it, or set "
            f"{VARIABLE}={MOVE_PARTIAL} to serve only what has been moved"
        )
    files.record_losses([f"everything that had not been moved when {SYSTEM_FOLDER} was removed"])
    if not files.record(PARTIAL):
        raise CommandError(f"{files.own[0]}: the end of the move cannot be recorded")
    terminal.report_problem("warning: the move has ended unfinished; check the settings of every bucket")
    return None


@dataclass(frozen=True, slots=True)
class PendingImport:
    files: TakeoverFiles
    kind: str
    accepts_losses: bool

    def run(
        self, directory: ClusterDirectory, options: argparse.Namespace, terminal: Terminal, declaration: Declaration
    ) -> None:
        """Imports everything, given the arguments of the `up` that follows. Raises CommandError."""
        current.notify_systemd(f"EXTEND_TIMEOUT_USEC={_TAKEOVER_S_MAX * 1_000_000}")
        run = TakeoverRun(self.files, directory, options, terminal, declaration, self.accepts_losses)
        with as_command_error(), run.responding():
            {_COPY: copy_all, _CONTINUE: continue_import, MOVE: move_all, _RETRY: retry_all}[self.kind](run)
        if self.files.minios:
            terminal.report_problem(self.files.reminder())


def _is_drive_of_cluster(drive: Path) -> bool:
    """Returns whether a cluster uses the drive as a whole. Its start then warns of MinIO's drives."""
    with suppress(OSError):
        return bool(read_labels(drive) or read_labels(drive / LINKED_DATA))
    return False
