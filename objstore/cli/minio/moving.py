"""The takeover that moves MinIO's data: the checks before the point of no return, and that point. See decision 89."""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from objstore.admin.importing.drives.volume import MinioVolume
from objstore.admin.importing.free_space import MoveSpace
from objstore.admin.importing.identities.ledger import IdentityLedger
from objstore.admin.importing.journal import ImportJournal
from objstore.admin.importing.model import BucketPair
from objstore.admin.importing.moving.fence import fence
from objstore.admin.importing.moving.key_files import is_elsewhere, remove_if_empty
from objstore.admin.importing.moving.pair import MoveContext, MoveStopped, MovingPair
from objstore.admin.importing.moving.removals import Removals
from objstore.admin.importing.moving.running import SILENCE_S, minio_process
from objstore.admin.importing.passes import ImportPass, reopen_buckets
from objstore.admin.importing.stored_keys import StoredKeys, stored_keys
from objstore.admin.importing.takeover_errors import TakeoverError
from objstore.admin.importing.takeover_files import MANUAL, MOVE_PARTIAL, VARIABLE, TakeoverFiles
from objstore.cli.importing.drives import DriveReader
from objstore.cli.importing.runs import INCOMPLETE, ImportDestination
from objstore.cli.minio.copying import TakeoverRun
from objstore.cli.minio.drive_secrets import require_secrets_on_drives
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, CommandError
from objstore.cluster.setup.linked_drives import links
from objstore.config.cluster import load_cluster
from objstore.core.sizes import describe_size
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import OWN_FOLDER, is_fenced
from objstore.runtime.disk.whole_sync import sync_file_systems
from objstore.wire.identity import cluster_id

_POLL_S = 0.5
_UNCHANGED = "nothing has been removed, and MinIO can still start on the drives"
_RESUMES = f"the next start continues the move; {OWN_FOLDER} has the only copy of what has been moved"
_ACCEPT = (
    f"to move everything else, set {VARIABLE}={MOVE_PARTIAL}; the files of these items are kept, but MinIO no longer "
    f"starts on the drives, so first copy whatever only MinIO can read (see {MANUAL})"
)


def move_all(run: TakeoverRun) -> None:
    """Begins or resumes the move. Raises CommandError."""
    files = run.files
    try:
        _move(run)
        return
    except CommandError as error:
        lines, code = list(error.lines), error.code
    except TakeoverError as error:
        lines, code = list(error.args), FAILED
    except sqlite3.Error as error:
        lines, code = [f"{files.journal}: {error}"], FAILED
    except (MoveStopped, OSError) as error:
        lines, code = [printable(_described(error))], FAILED
    if lines[0].startswith(f"{files.journal}:"):
        lines.append("if the drive is not full and this one file is damaged, remove it; the move can do without it")
    raise CommandError(*lines, _RESUMES if files.is_moved else _UNCHANGED, code=code)


def _move(run: TakeoverRun) -> None:
    files, display, is_resumed = run.files, run.display, run.files.is_moved
    reader = _MovingReader.open(run.arguments(files.journal), display, files.named, run.root_user, may_be_moved=True)
    drives = reader.volume.drives
    _require_all_drives(run, reader.volume, is_resumed=is_resumed)
    used_ns = _require_stopped_minio(run, waits=not all(map(is_fenced, drives)))
    space = reader.space = MoveSpace(drives, files.own, run.redundancy)
    if is_resumed:
        # The survey must not take the remains of a removal for damage.
        with closing(ImportJournal.open(files.journal)) as journal:
            Removals(journal, drives, drives).finish()
    else:
        reader.on_key = space.add
    survey = reader.survey
    if not is_resumed:
        _require_consent(run)
        space.check()
    with run.cluster():
        cluster = load_cluster(run.directory.etc)
        if not is_resumed:
            _rehearse(run, reader)
        elif files.moved_into() and cluster_id(cluster.secrets) not in files.moved_into():
            raise CommandError(f"{run.directory.root}: the move has begun with another cluster; start with its --dir")
        require_secrets_on_drives(run.directory)
        reader.synced = [*drives, *links(run.directory).values()]
        reader.check_source = partial(_check_unused, files, drives, used_ns)
        reader.check_source()
        sync_file_systems(reader.synced)
        files.mark_as_moved(cluster_id(cluster.secrets))
        for drive in drives:
            fence(drive, Fs())
        display.notice(
            f"moving {survey.versions} version(s) with {describe_size(survey.size_bytes)} out of MinIO's files; "
            "clients are served afterwards, and an interrupted move continues with the next start"
        )
        with stored_keys(cluster) as reader.stored:
            run.run_passes(reader)
        with closing(ImportJournal.open(files.journal)) as journal:
            Removals(journal, drives, reader.synced).finish()
    run.end(display.problem_lines)
    # A continuation finds a bucket by its folders.
    for bucket in () if display.problem_lines else survey.totals:
        for drive in drives:
            with suppress(OSError):
                remove_if_empty(str(drive / bucket), Fs())


class _MovingReader(DriveReader):
    """Its pairs move, unless the pass is a dry run."""

    verb = "moving"
    space: MoveSpace
    stored: StoredKeys
    synced: Sequence[Path]
    check_source: Callable[[], None]

    def pairs(
        self, buckets: Sequence[tuple[str, str]], new: ImportDestination, one_pass: ImportPass
    ) -> list[BucketPair]:
        if one_pass.is_dry:
            return super().pairs(buckets, new, one_pass)
        drives = self.volume.drives
        removals = Removals(one_pass.journal, drives, self.synced)
        move = MoveContext(self.stored, removals, self.space.room_bytes, self.check_source)
        linked = [names for names in buckets if is_elsewhere(drives, names[0])]
        for name, _ in linked:
            self.display.notice(f"{name}: its folder is a link or a mount point, so it is copied and keeps its files")
        # A link may lead into another bucket, whose files must still be there.
        return [self.pair(MovingPair, names, new, one_pass, move=move) for names in dict.fromkeys([*linked, *buckets])]


def _require_all_drives(run: TakeoverRun, volume: MinioVolume, *, is_resumed: bool) -> None:
    if len(volume.drives) == len(run.files.named) == sum(map(len, volume.sets)):
        return
    if not is_resumed:
        raise CommandError(
            "a move needs every drive of MinIO, and no other; name them all, let MinIO heal a replaced one first, or "
            f"copy the data with {VARIABLE}=true"
        )
    if not run.accepts_losses:
        raise CommandError(
            "a drive of MinIO is missing; mount it again, or mount an empty one in its place and set "
            f"{VARIABLE}={MOVE_PARTIAL} to go on with the others"
        )


def _require_stopped_minio(run: TakeoverRun, *, waits: bool) -> int:
    """Returns the time of MinIO's last use of the drives. A MinIO in another container shows only by its writes."""
    files = run.files
    used_ns = files.minio_used_ns
    _check_unused(files, files.minios, used_ns)
    left_s = min(SILENCE_S - (time.time() - used_ns / 1e9), SILENCE_S) if waits else 0.0
    if left_s > 0:
        run.display.notice(f"MinIO has used the drives just now; waiting {left_s:.0f} s to be sure that it has stopped")
    deadline_s = time.monotonic() + left_s
    while time.monotonic() < deadline_s and files.minio_used_ns == used_ns:
        time.sleep(_POLL_S)
    _check_unused(files, files.minios, used_ns)
    return used_ns


def _check_unused(files: TakeoverFiles, drives: Sequence[Path], used_ns: int) -> None:
    if (pid := minio_process(drives)) is not None:
        raise MoveStopped(f"MinIO runs on these drives as process {pid}; stop it, and keep it from starting again")
    if files.minio_used_ns != used_ns:
        raise MoveStopped("MinIO has just written to these drives; stop it, and keep it from starting again")


def _require_consent(run: TakeoverRun) -> None:
    if (count := len(run.display.problem_lines)) and not run.accepts_losses:
        raise CommandError(f"the {count} item(s) above cannot be imported", _ACCEPT, code=INCOMPLETE)


def _rehearse(run: TakeoverRun, reader: DriveReader) -> None:
    """Lets the cluster check all settings and metadata in a dry run."""
    if presence.exists(run.files.journal):  # An unfinished copy has ended some buckets, whose files are still there.
        with closing(ImportJournal.open(run.files.journal)) as journal:
            reopen_buckets(journal, reader.survey.totals)
            IdentityLedger(journal, "").reopen()
    foreseen, real = run.display.problem_lines, reader.arguments
    reader.arguments = run.arguments(run.files.journal, "--dry-run")
    with run.display.without_results():
        counts = run.run_passes(reader)
    _require_consent(run)
    if counts.removed:
        raise CommandError(
            f"MinIO has changed its data since an unfinished import; remove {OWN_FOLDER} from each drive, which "
            "discards that import, and start again"
        )
    run.display.problem_lines, reader.arguments = foreseen, real


def _described(error: Exception) -> str:
    return f"{error.filename}: {error.strerror}" if isinstance(error, OSError) and error.filename else str(error)
