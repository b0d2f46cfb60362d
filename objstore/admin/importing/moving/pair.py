"""The BucketPair of a move: after each batch of keys, it proves their copies and removes MinIO's files."""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain, takewhile
from typing import Any

from objstore.admin.importing.drives.bodies import DamagedBody
from objstore.admin.importing.drives.pair import TakeoverPair, listed_versions
from objstore.admin.importing.drives.quorum import UNKNOWN
from objstore.admin.importing.drives.volume import VolumeKey
from objstore.admin.importing.journal import SOURCE
from objstore.admin.importing.model import ImportRecord, ImportWrite, ObjectContent
from objstore.admin.importing.moving.key_files import data_directories, is_elsewhere
from objstore.admin.importing.moving.read_back import read_back
from objstore.admin.importing.moving.redundancy import incomplete_keys, mark_as_lost
from objstore.admin.importing.moving.removals import Removals
from objstore.admin.importing.plan import KeyPlan, plan_key
from objstore.admin.importing.report import ImportProblem
from objstore.admin.importing.stored_keys import StoredKeys
from objstore.authz.original_time import ORIGINAL_TIME
from objstore.client.errors import ClientError, Stopped
from objstore.client.exchange import BytesBody
from objstore.copying.errors import DAMAGED, NotCopyable
from objstore.copying.s3.listing import listing_of
from objstore.copying.version import ListedObject
from objstore.core.imported_ids import GIVEN_ID, OWN_IDS, is_importable
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL

_BATCH_VERSIONS = 1000
"""A batch costs two syncs, and its keys are held in memory."""
_VERSION_BYTES = 8192
_PAUSES_S = (0.2, 1.0, 3.0, 10.0, 30.0)
"""The pauses in which the last replicas of a batch can arrive, or be repaired."""
_PLACEHOLDER = b"This version was damaged on MinIO's drives.\n"
_PLACEHOLDER_ETAG = hashlib.md5(_PLACEHOLDER, usedforsecurity=False).hexdigest()
_LOST = "lost "
"""The fact with the problems of a key whose newest version is damaged."""
_OTHER_VERSIONS = "its copy has other versions than MinIO's files, which are therefore kept"
_IF_FULL = "if a drive is full, enlarge it or free some space on it"


class MoveStopped(Exception):
    """The move cannot go on for now. No further file has been removed."""


@dataclass(frozen=True, slots=True)
class MoveContext:
    """What the buckets of a move share.

    room_bytes: Returns how many bytes of objects the next batch may have.
    check_source: Raises MoveStopped if MinIO has used the drives.
    """

    stored: StoredKeys
    removals: Removals
    room_bytes: Callable[[], int]
    check_source: Callable[[], None]


class MovingPair(TakeoverPair):
    """See ReleasingPair. A pass sees only the keys that MinIO's files still have, so none of them counts as deleted."""

    def __init__(self, *arguments: Any, move: MoveContext, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._move = move
        self.keeps_files = is_elsewhere(move.removals.drives, self.source_name)
        self._damaged_bodies: set[tuple[str, str]] = set()

    def restrict(self, *, has_foreign: bool) -> list[str]:
        return super().restrict(has_foreign=False)

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        return super().finish(is_final=is_final, has_foreign=False)

    def destination_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        if key is not None:
            return super().destination_versions(key)
        if next(self._journal.keys(self.name), None) is None:
            return iter(())
        return (each for each in super().destination_versions() if self._journal.has_listed(SOURCE, each.key))

    def is_in_source(self, record: ImportRecord) -> bool:
        return True

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        def announce(content: ObjectContent) -> None:
            write.announce(content)
            if content.etag != version.etag:  # After a power cut, only its record could identify this copy.
                self._journal.sync()

        if write.replaces and write.replaces.source_id == NULL and version.ticks < _ticks_of(write.replaces):
            raise NotCopyable(_OTHER_VERSIONS)
        try:
            return super().copy(version, replace(write, announce=announce))
        except NotCopyable as error:
            if isinstance(error, DamagedBody) or str(error) == DAMAGED:
                self._damaged_bodies.add((version.key, version.id))
            raise

    def batches(self, keys: Iterable[str]) -> Iterator[list[str]]:
        batch, count, size_bytes, room_bytes = list[str](), 0, 0, self._move.room_bytes()
        for key in keys:
            versions = self._journal.listed(key)[SOURCE]
            key_bytes = sum(each.size_bytes + _VERSION_BYTES for each in versions)
            if batch and (count >= _BATCH_VERSIONS or size_bytes + key_bytes > room_bytes):
                yield batch
                batch, count, size_bytes, room_bytes = [], 0, 0, self._move.room_bytes()
            batch += [key] * bool(versions)
            count, size_bytes = count + len(versions), size_bytes + key_bytes
        if batch:
            yield batch

    def release(
        self, problems: Mapping[str, Sequence[ImportProblem]], failure: ImportProblem | None
    ) -> dict[str, Sequence[ImportProblem]]:
        try:
            kept = self._release(problems) if problems else {}
        except Stopped:
            raise
        except ClientError as error:
            raise MoveStopped(f"{self.name}: its copies cannot be verified: {error}") from None
        if failure is not None:
            raise MoveStopped(f"{failure.bucket}/{failure.key}: {failure.reason}; {_IF_FULL}")
        return kept

    def _release(self, problems: Mapping[str, Sequence[ImportProblem]]) -> dict[str, Sequence[ImportProblem]]:
        # Both stores are read again, so that the proof owes nothing to the pass's listings.
        copies = self._copies_of(sorted(problems))
        originals = {key: self._source.volume.key(self.source_name, key) for key in problems}
        kept: dict[str, Sequence[ImportProblem]] = {}
        plans = {}
        for key, original in originals.items():
            plan = plan_key(list(listed_versions(original)), copies[key], self._journal.records(self.name, key))
            if problems[key]:
                kept[key] = self._keep(original, plan, copies[key], problems[key])
            elif plan.missing or plan.surplus or plan.has_foreign or any(it.refusal for it, _ in original.versions):
                kept[key] = [ImportProblem(self.name, key, "", _OTHER_VERSIONS)]
            elif plan.versions:
                plans[key] = plan
        if self.keeps_files:
            for plan in plans.values():
                self._complete_adopted(plan)
        elif plans:
            for problem in filter(None, self._workers.pieces(list(plans), partial(self._compare, originals, plans))):
                kept[problem.key] = [problem]
            self._remove({key: copies[key] for key in plans if key not in kept})
        return kept

    def _copies_of(self, keys: Sequence[str]) -> Mapping[str, list[ListedObject]]:
        is_versioned = self._facts.is_versioned
        following = listing_of(self._destination, self.name, after=keys[0], is_versioned=is_versioned, headers=OWN_IDS)
        others = takewhile(lambda each: each.key <= keys[-1], following) if keys[1:] else ()
        found, wanted = defaultdict(list), set(keys)
        for copy in chain(self.destination_versions(keys[0]), others):
            if copy.key in wanted:
                found[copy.key].append(copy)
        return found

    def _complete_adopted(self, plan: KeyPlan) -> None:
        """A power cut can take the record of a copy that has yet to get its lock."""
        for version, copy, record in plan.versions:
            if copy is not None and record is None and not copy.is_marker:
                unrecorded = ImportRecord(0, copy.key, version.id, version.identity, copy.id, ObjectContent(copy.etag))
                self.refresh(version, unrecorded, lambda content: None)

    def _compare(
        self, originals: Mapping[str, VolumeKey], plans: Mapping[str, KeyPlan], key: str
    ) -> ImportProblem | None:
        by_id = {each.described.id: each for each in originals[key].versions}
        try:
            self._complete_adopted(plans[key])
            for version, copy, _ in plans[key].versions:
                assert copy is not None
                read_back(self._destination, self.name, by_id[version.id], copy)
        except NotCopyable as error:
            return ImportProblem(self.name, key, "", str(error))
        return None

    def _remove(self, copies: Mapping[str, Sequence[ListedObject]]) -> None:
        move, unproven = self._move, dict.fromkeys(copies, "")
        for pause_s in (0.0, *_PAUSES_S):
            if unproven:
                self._destination.account.session.pause(pause_s)
                due = [copy for key in unproven for copy in copies[key]]
                unproven = move.stored.run(partial(incomplete_keys, container=self._container, copies=due))
        move.check_source()
        drives, bucket = move.removals.drives, self.source_name
        if proven := {key: data_directories(drives, bucket, key) for key in copies if key not in unproven}:
            move.removals.remove(bucket, proven)
        for key, reason in unproven.items():
            raise MoveStopped(f"{self.name}/{key}: its copy lacks full redundancy ({reason}); {_IF_FULL}")

    def _keep(
        self, original: VolumeKey, plan: KeyPlan, copies: Sequence[ListedObject], problems: Sequence[ImportProblem]
    ) -> Sequence[ImportProblem]:
        """Makes reads of a key fail if its newest version is damaged, and returns the key's problems.

        It stores a placeholder and marks that as lost. A later pass takes the placeholder for a foreign version, and
        copies nothing more.
        """
        key, fact = original.name, _LOST + original.name
        has_placeholder = bool(copies) and copies[0].etag == _PLACEHOLDER_ETAG
        if has_placeholder and (known := self._journal.fact(self.name, fact)):
            problems = [ImportProblem(*each) for each in json.loads(known)]
        elif not has_placeholder:
            if not self._lacks_newest(original, plan, copies):
                return problems
            self._journal.set_fact(self.name, fact, json.dumps(problems))
            self._journal.sync()
            lost = plan.versions[-1].version
            headers = {ORIGINAL_TIME: Timestamp(max(lost.ticks, plan.newest_ticks + 1)).normal} if lost.ticks else {}
            if self._facts.is_versioned and lost.id != UNKNOWN and is_importable(lost.id):
                headers[GIVEN_ID] = lost.id
            self._destination.stream("PUT", f"{self.name}/{key}", None, BytesBody(_PLACEHOLDER), headers).load()
        placeholder = next(self.destination_versions(key), None)
        if placeholder is not None and placeholder.etag == _PLACEHOLDER_ETAG:
            for pause_s in (0.0, 0.0, *_PAUSES_S):
                self._destination.account.session.pause(pause_s)
                if self._move.stored.run(partial(mark_as_lost, container=self._container, copy=placeholder)):
                    return problems
        raise MoveStopped(f"{self.name}/{key}: its damaged version cannot be marked as lost")

    def _lacks_newest(self, original: VolumeKey, plan: KeyPlan, copies: Sequence[ListedObject]) -> bool:
        """Returns whether the newest version is damaged, and a placeholder would replace or hide no copy of it."""
        if not plan.versions or plan.versions[-1].copy is not None or plan.has_foreign or plan.surplus:
            return False
        newest = plan.versions[-1].version
        described = next(each for each, _ in original.versions if each.id == newest.id)
        if newest.id == UNKNOWN and (copies or newest.key.startswith("/")):  # The latter stands for the whole bucket.
            return False
        return described.is_damaged or (newest.key, newest.id) in self._damaged_bodies

    @property
    def _container(self) -> str:
        return f"{self._destination.account.name}/{self.name}"


def _ticks_of(record: ImportRecord) -> int:
    """Returns the time of the null version that a record is about, with which ListedObject.identity ends."""
    return int(record.identity.rpartition(" ")[2])
