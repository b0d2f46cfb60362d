"""The phases of the takeover that moves MinIO's data. See decision 89.

    survey       reads all metadata, and checks the drives, the space, and that MinIO has stopped
    rehearsal    lets the cluster check all settings and metadata, and requires consent to what is left out
    commitment   marks and fences the drives, which is the point of no return
    transfer     copies the identities, settings and keys, and removes MinIO's files of each proven key
    closing      covers what is still in MinIO's files, and records the result

A resumed move has no rehearsal, and does not check the space. No key and no lack of space keeps the transfer from
ending, so the closing always lets the store serve. retry.py takes over from there.
"""

import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from objstore.client.errors import Stopped
from objstore.core.import_gaps import ImportGap
from objstore.core.sizes import describe_size
from objstore.core.wire.identity import cluster_id
from objstore.migrate.importing.drives.client import DriveS3
from objstore.migrate.importing.drives.identities import drive_identities
from objstore.migrate.importing.drives.pair import DriveBucketPair, DriveStores
from objstore.migrate.importing.drives.survey import VolumeSurvey
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.free_space import MoveSpace
from objstore.migrate.importing.identities.ledger import IdentityLedger
from objstore.migrate.importing.identities.passes import copy_identities
from objstore.migrate.importing.identities.rehearsal import RehearsedAdmin
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.moving.bucket import MoveContext, MovingBucket, move_in_rounds
from objstore.migrate.importing.moving.fence import fence
from objstore.migrate.importing.moving.host import MoveHost, RunningCluster
from objstore.migrate.importing.moving.removals import Removals
from objstore.migrate.importing.moving.running import StoppedMinio, await_stopped_minio
from objstore.migrate.importing.moving.steps import (
    PATIENCE_S,
    as_refusal,
    bucket_order,
    end,
    moving,
    open_journal,
    open_volume,
)
from objstore.migrate.importing.passes import ImportPass, reopen_buckets
from objstore.migrate.importing.report import ImportProblem
from objstore.migrate.importing.takeover_errors import ItemsLeftOut, TakeoverError, described
from objstore.migrate.importing.takeover_files import MANUAL, MOVE_PARTIAL, VARIABLE, Leftover
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import OWN_FOLDER, is_fenced
from objstore.runtime.disk.whole_sync import sync_file_systems

_ACCEPT = (
    f"to move everything else, set {VARIABLE}={MOVE_PARTIAL}; the files of these items are kept, but MinIO no longer "
    f"starts on the drives, so first copy whatever only MinIO can read (see {MANUAL})"
)


@dataclass(frozen=True, slots=True)
class SurveyedVolume:
    """What the first phase has found."""

    source: DriveS3
    survey: VolumeSurvey
    space: MoveSpace
    minio: StoppedMinio
    is_resumed: bool

    @property
    def drives(self) -> list[Path]:
        return self.source.volume.drives


def move(host: MoveHost) -> None:
    """Begins or resumes the move. Raises TakeoverError, and the errors of the host."""
    with as_refusal(host):
        volume = _survey(host)
        host.with_cluster(partial(_move_into, host, volume))


def _move_into(host: MoveHost, volume: SurveyedVolume, cluster: RunningCluster) -> None:
    if not volume.is_resumed:
        _rehearse(host, volume, cluster)
    _commit(host, volume, cluster)
    with moving(host, cluster, volume.source, volume.space, volume.minio) as context:
        buckets = _transfer(host, volume, context)
        _close(host, context, buckets)


def _survey(host: MoveHost) -> SurveyedVolume:
    files, display, is_resumed = host.files, host.display, host.files.is_moved
    files.release_spare()
    volume = open_volume(host)
    _require_all_drives(host, volume, is_resumed=is_resumed)
    minio = await_stopped_minio(files, display.notice, waits=not all(map(is_fenced, volume.drives)))
    source, space = DriveS3(volume), MoveSpace(volume.drives, files.own, host.redundancy)
    survey = VolumeSurvey(source, display, display.foresee, (lambda bucket, key: None) if is_resumed else space.add)
    if is_resumed:  # The survey must not take the remains of a removal for damage.
        with closing(open_journal(host)) as journal:
            Removals(journal, volume.drives, volume.drives).finish()
    survey.add_server()
    survey.add_identities(partial(drive_identities, volume, host.root_user, time.time()))
    survey.add_buckets([(name, name) for name in volume.buckets()])
    if not is_resumed:
        space.check()
    return SurveyedVolume(source, survey, space, minio, is_resumed)


def _require_all_drives(host: MoveHost, volume: MinioVolume, *, is_resumed: bool) -> None:
    if len(volume.drives) == len(host.files.named) == sum(map(len, volume.sets)):
        return
    if not is_resumed:
        raise TakeoverError(
            "a move needs every drive of MinIO, and no other; name them all, let MinIO heal a replaced one first, or "
            f"copy the data with {VARIABLE}=true"
        )
    if not host.accepts_losses:
        raise TakeoverError(
            "a drive of MinIO is missing; mount it again, or mount an empty one in its place and set "
            f"{VARIABLE}={MOVE_PARTIAL} to go on with the others"
        )


def _rehearse(host: MoveHost, volume: SurveyedVolume, cluster: RunningCluster) -> None:
    """Consent is required only now, so that the refusal names all that can be foreseen."""
    display, s3, names = host.display, cluster.s3, list(volume.survey.totals)
    if presence.exists(host.files.journal):  # An unfinished copy has ended some buckets, whose files are still there.
        with closing(open_journal(host)) as journal:
            reopen_buckets(journal, names)
            IdentityLedger(journal, "").reopen()
    display.begin("checking", volume.survey.totals)
    with closing(ImportJournal.open(host.files.journal, is_dry=True)) as journal, display.rehearsing():
        admin = RehearsedAdmin(s3)
        stores = DriveStores(volume.source, s3, admin, journal, cluster.workers, display.notice, is_dry=True)
        one_pass = ImportPass(journal, cluster.workers, display, s3.account.session.pause, is_final=True, is_dry=True)
        _copy_identities(host, stores, one_pass)
        counts = one_pass.run([DriveBucketPair(stores, (name, name)) for name in names])
        if display.problem_lines and not host.accepts_losses:
            raise ItemsLeftOut(f"the {len(display.problem_lines)} item(s) above cannot be imported", _ACCEPT)
    if counts.removed:
        raise TakeoverError(
            f"MinIO has changed its data since an unfinished import; remove {OWN_FOLDER} from each drive, which "
            "discards that import, and start again"
        )


def _commit(host: MoveHost, volume: SurveyedVolume, cluster: RunningCluster) -> None:
    files, own_id = host.files, cluster_id(cluster.config.secrets)
    if (begun_with := files.moved_into()) and own_id not in begun_with:
        raise TakeoverError("the move has begun with another cluster; start with its --dir")
    host.require_secrets()
    volume.minio.check(volume.drives)
    sync_file_systems([*volume.drives, *cluster.drives])
    files.mark_as_moved(own_id)
    for drive in volume.drives:
        fence(drive, Fs())
    if not volume.is_resumed:
        files.take_spare()


def _transfer(host: MoveHost, volume: SurveyedVolume, context: MoveContext) -> list[MovingBucket]:
    display, survey, stores = host.display, volume.survey, context.stores
    display.notice(
        f"moving {survey.versions} version(s) with {describe_size(survey.size_bytes)} out of MinIO's files; "
        "clients are served afterwards, and an interrupted move continues with the next start"
    )
    display.begin("moving", survey.totals)
    pause = stores.destination.account.session.pause
    try:
        _copy_identities(host, stores, ImportPass(stores.journal, stores.workers, display, pause, is_final=True))
    except Stopped:
        raise
    except Exception as error:  # The boundary of the identities, which a continuation can add later.
        display.problem(ImportProblem("", "identities", "", described(error)))
    buckets = [MovingBucket(context, name) for name in bucket_order(stores.source.volume, display.notice)]
    for bucket in buckets:  # This needs some space, which may be gone later.
        bucket.prepare()
    move_in_rounds(buckets, context, patience_s=PATIENCE_S)
    return buckets


def _close(host: MoveHost, context: MoveContext, buckets: Sequence[MovingBucket]) -> None:
    host.files.release_spare()
    for bucket in buckets:
        bucket.finish()
    leftover = Leftover.NOTHING
    for bucket in buckets:
        leftover = max(leftover, bucket.close(ImportGap(("",))))
        bucket.report()
    end(host, context, list(host.display.problem_lines), leftover)


def _copy_identities(host: MoveHost, stores: DriveStores, one_pass: ImportPass) -> None:
    read = partial(drive_identities, stores.source.volume, host.root_user, time.time())
    copy_identities(read, stores.destination.credentials.secret, stores.admin, one_pass)
