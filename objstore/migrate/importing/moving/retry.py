"""Tries again to move the keys that have placeholders or lie in a gap, after the store has served clients.

A placeholder proves that no client has written or deleted its key, however long ago the move has ended, and a gap
admits no write to a key that it hides. Both must be withdrawn before a copy can take their place. A note on the drives
names what has been withdrawn, and keeps the store closed until a start has restored it.
"""

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple, Self

from objstore.client.copying.s3.listing import bucket_names
from objstore.client.errors import Stopped
from objstore.core.import_gaps import ImportGap
from objstore.migrate.importing.drives.client import DriveS3
from objstore.migrate.importing.drives.listed_items import ListedItems
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.free_space import MoveSpace
from objstore.migrate.importing.moving.bucket import MoveContext, MovingBucket, move_in_rounds
from objstore.migrate.importing.moving.host import MoveHost, RunningCluster
from objstore.migrate.importing.moving.key_states import KeyState, read_states
from objstore.migrate.importing.moving.placeholders import Placeholders
from objstore.migrate.importing.moving.running import StoppedMinio, await_stopped_minio
from objstore.migrate.importing.moving.steps import PATIENCE_S, as_refusal, bucket_order, end, moving, open_volume
from objstore.migrate.importing.report import ImportProblem
from objstore.migrate.importing.s3.bucket import set_versioning, versioning_of
from objstore.migrate.importing.s3.transfer import has_leftover_uploads
from objstore.migrate.importing.stored_keys import stored_keys
from objstore.migrate.importing.takeover_errors import TakeoverError, described
from objstore.migrate.importing.takeover_files import Leftover, TakeoverFiles

_CHANGED = (
    "a client has written or deleted it since the import; if you still want MinIO's versions, let MinIO serve its "
    "kept files, and copy them with a client"
)
_SUSPENDED, _ENABLED = "Suspended", "Enabled"


class RetryNote(NamedTuple):
    """What must be restored in a bucket before it is served again. `gap` is in its stored form."""

    bucket: str
    gap: str
    is_suspended: bool
    keys: Sequence[str] = ()

    @classmethod
    def read(cls, files: TakeoverFiles) -> list[Self]:
        """Returns the intact notes. An interruption can leave two different ones on the drives."""
        notes = []
        for text in files.retry_notes():
            with suppress(ValueError, TypeError):
                notes += [cls(*each) for each in json.loads(text)]
        return notes

    def write(self, files: TakeoverFiles) -> None:
        files.write_retry_note(json.dumps([self]))


@dataclass(frozen=True, slots=True)
class ServedBucket:
    """See Clients. `changed` collects the keys whose placeholders a client has replaced or followed."""

    context: MoveContext
    files: TakeoverFiles
    state: RetryNote
    changed: set[str] = field(default_factory=set)

    def note(self, keys: Sequence[str]) -> None:
        self.state._replace(keys=keys).write(self.files)

    def untouched(self, states: Sequence[KeyState]) -> Sequence[KeyState]:
        context, gap = self.context, ImportGap.parse(self.state.gap)
        account = context.stores.destination.account.name
        deleted = context.stored.deleted_keys(account, self.state.bucket, [each.key for each in states])
        found = []
        for state in states:
            if _must_stay(state, has_deletion=state.key in deleted):
                if state.plan.versions[-1].copy is None:
                    self.changed.add(state.key)
            elif state.placeholders or (gap.covers(state.key) and not state.copies):
                found.append(state)
            elif not state.plan.missing and context.removals is not None:  # Only its proof or its lock is missing.
                found.append(state)
        return found


def _must_stay(state: KeyState, *, has_deletion: bool) -> bool:
    """Returns whether a client has changed the key, or it has placeholders only below its newest copy.

    The import's own failed writes can leave tombstones, so those count only where no placeholder decides.
    """
    plan = state.plan
    if plan.has_foreign or any(each.destination_id for each in plan.void):
        return True
    if state.placeholders:
        return not state.has_own_placeholders
    return has_deletion and bool(plan.missing)


def retry(host: MoveHost) -> None:
    """Raises TakeoverError, and the errors of the host. The store may serve afterwards unless a note is left."""
    with as_refusal(host):
        volume = open_volume(host)
        minio = await_stopped_minio(host.files, host.display.notice, waits=False)
        host.with_cluster(partial(_retry_in, host, volume, minio))


def give_up(host: MoveHost) -> None:
    """Ends all gaps after MinIO's files have been removed. Placeholders stay until their loss is accepted."""

    def end_gaps(cluster: RunningCluster) -> None:
        with stored_keys(cluster.config) as stored:
            for name in bucket_names(cluster.s3):
                Placeholders(stored, cluster.s3.account.name, name).set_gap(ImportGap())

    with as_refusal(host):
        host.with_cluster(end_gaps)
        host.files.remove_retry_notes()
        host.files.set_retry(Leftover.NOTHING)


def end_partial_copy(host: MoveHost, left_out: Iterable[tuple[str, str]], cluster: RunningCluster) -> None:
    """Records the result of a copy, and gives placeholders to the missing versions of the keys that have others.

    left_out: The bucket and the name of each key with a problem.
    """
    files, notes, leftover = host.files, list[RetryNote](), Leftover.NOTHING
    with as_refusal(host):
        volume = open_volume(host)
        space, minio = MoveSpace(volume.drives, files.own, host.redundancy), StoppedMinio(files, files.minio_used_ns)
        with moving(host, cluster, DriveS3(volume), space, minio) as context:
            for bucket, named in groupby(sorted(left_out), itemgetter(0)):
                states = read_states(context.stores, bucket, [key for _, key in named])
                if states := [each for each in states if each.copies and each.needs_placeholders]:
                    notes.append(RetryNote(bucket, "", is_suspended=False, keys=[each.key for each in states]))
                if any(each.unmoved for each in states):
                    leftover = Leftover.KEYS
                for problem in (problem for each in states for problem in each.buried_problems(bucket)):
                    host.display.problem(problem)
            # The result comes first, because a resumed copy would take the placeholders for a client's objects.
            if notes:
                files.write_retry_note(json.dumps(notes))
            files.set_retry(leftover)
            files.end(list(host.display.problem_lines))
            _restore_all(context, files)


def _retry_in(host: MoveHost, volume: MinioVolume, minio: StoppedMinio, cluster: RunningCluster) -> None:
    files, display = host.files, host.display
    display.notice("trying the keys again that are still in MinIO's files; clients are served afterwards")
    listed, leftover = ListedItems(files.known_losses(), host.escape), Leftover.NOTHING
    with moving(host, cluster, DriveS3(volume), MoveSpace(volume.drives, files.own, host.redundancy), minio) as context:
        _restore_all(context, files)
        if context.removals is not None:
            context.removals.finish()
        # A bucket whose folders the operator has removed is visited too, which ends its gap.
        names = bucket_order(volume, display.notice)
        for name in dict.fromkeys([*names, *bucket_names(cluster.s3)]):
            try:
                leftover = max(leftover, _retry_bucket(context, files, name, listed, is_on_drives=name in names))
            except Stopped, TakeoverError:
                raise
            except Exception as error:  # The boundary of a bucket. A client's policy may refuse the retry's requests.
                _restore_all(context, files)
                display.notice(f"{name}: its keys cannot be tried now: {described(error)}")
                gap = Placeholders(context.stored, cluster.s3.account.name, name).gap()
                leftover = max(leftover, Leftover.GAP if gap and gap.text else Leftover.KEYS)
        end(host, context, list(listed.lines | dict(display.problem_lines)), leftover)


def _restore_all(context: MoveContext, files: TakeoverFiles) -> None:
    for note in RetryNote.read(files):
        _restore(context, note)
    files.remove_retry_notes()


def _restore(context: MoveContext, note: RetryNote) -> None:
    s3 = context.stores.destination
    placeholders = Placeholders(context.stored, s3.account.name, note.bucket)
    if placeholders.gap() is None:
        return
    placeholders.set_gap(ImportGap())  # It would refuse the listings.
    placeholders.cover(each.without_pruned() for each in read_states(context.stores, note.bucket, note.keys))
    if note.is_suspended and versioning_of(s3, note.bucket) != _SUSPENDED:
        set_versioning(s3, note.bucket, _SUSPENDED)
    placeholders.set_gap(ImportGap.parse(note.gap))


def _retry_bucket(
    context: MoveContext, files: TakeoverFiles, name: str, listed: ListedItems, *, is_on_drives: bool
) -> Leftover:
    s3, journal = context.stores.destination, context.stores.journal
    placeholders = Placeholders(context.stored, s3.account.name, name)
    if (gap := placeholders.gap()) is None:
        return Leftover.NOTHING
    has_keys = is_on_drives and any(each.versions for each in context.stores.source.volume.keys(name))
    if not (has_keys or (is_on_drives and gap.lacks_settings)):
        placeholders.set_gap(ImportGap())
        listed.take_gap(name, has_settings=gap.lacks_settings)
        return Leftover.NOTHING
    # The note precedes the first request, because the proxy would remember the gap.
    RetryNote(name, gap.text, is_suspended=False).write(files)
    placeholders.set_gap(ImportGap())
    clients = ServedBucket(context, files, RetryNote(name, gap.text, versioning_of(s3, name) == _SUSPENDED))
    bucket, patience_s = MovingBucket(context, name, clients), PATIENCE_S * has_leftover_uploads(journal, name)
    if clients.state.is_suspended:
        clients.note(())
        set_versioning(s3, name, _ENABLED)
    if gap.lacks_settings:
        bucket.prepare()
    else:
        bucket.reopen()
    move_in_rounds([bucket], context, patience_s=patience_s)
    if gap.lacks_settings:
        bucket.finish()
    if clients.state.is_suspended:
        set_versioning(s3, name, _SUSPENDED)
    leftover = bucket.close(gap)
    files.remove_retry_notes()
    listed.take_gap(name, has_settings=gap.lacks_settings)
    listed.take_keys(name, bucket.round.problems)
    changed = [
        ImportProblem(name, key, "", _CHANGED) for key in sorted(clients.changed) if listed.take_keys(name, [key])
    ]
    bucket.report(changed, lacks_more=listed.has_lines_about(name))
    return leftover
