"""Decides which keys of a batch have complete and durable copies, so that MinIO's files of them may be removed."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from objstore.client.copying.errors import NotCopyable
from objstore.migrate.importing.drives.pair import DriveStores
from objstore.migrate.importing.model import BucketPair, ImportRecord, ObjectContent
from objstore.migrate.importing.moving.key_states import KeyState
from objstore.migrate.importing.moving.read_back import read_back
from objstore.migrate.importing.moving.redundancy import incomplete_keys
from objstore.migrate.importing.stored_keys import StoredKeys

OTHER_VERSIONS = "its copy has other versions than MinIO's files, which are therefore kept"
_VANISHED = "an older version is gone since its move, and no deletion is on record, so its files are kept"
_PAUSES_S = (0.2, 1.0, 3.0, 10.0, 30.0)
"""The pauses in which the last replicas of a batch can arrive, or be repaired."""


@dataclass(frozen=True, slots=True)
class Proof:
    """All methods raise ClientError."""

    pair: BucketPair
    stores: DriveStores
    stored: StoredKeys

    def complete_adopted(self, state: KeyState) -> None:
        """A power cut can take the record of a copy that has yet to get its lock."""
        for version, copy, record in state.plan.versions:
            if copy is not None and record is None and not copy.is_marker:
                unrecorded = ImportRecord(0, copy.key, version.id, version.identity, copy.id, ObjectContent(copy.etag))
                self.pair.refresh(version, unrecorded, lambda content: None)

    def check_versions(self, state: KeyState) -> None:
        """Raises NotCopyable unless both stores have the same versions."""
        plan, has_refusal = state.plan, any(each.refusal for each, _ in state.original.versions)
        if plan.missing or plan.surplus or plan.has_foreign or state.placeholders or has_refusal:
            raise NotCopyable(OTHER_VERSIONS)

    def check_deletions(self, state: KeyState) -> None:
        """Raises NotCopyable if a copy may have been lost instead of deleted. MinIO's files then have the only one."""
        account = self.stores.destination.account.name
        if state.has_pruned and not self.stored.deleted_keys(account, self.pair.name, [state.key]):
            raise NotCopyable(_VANISHED)

    def check_contents(self, state: KeyState) -> None:
        """Raises NotCopyable if a client would read anything else than MinIO's files have."""
        by_id = {each.described.id: each for each in state.original.versions}
        for version, copy, _ in state.plan.versions:
            assert copy is not None
            read_back(self.stores.destination, self.pair.name, by_id[version.id], copy)

    def shortfalls(self, states: Sequence[KeyState]) -> dict[str, str]:
        """Returns the reason for each key that still lacks full redundancy after some time."""
        account = self.stores.destination.account
        found, container = dict.fromkeys((each.key for each in states), ""), f"{account.name}/{self.pair.name}"
        for pause_s in (0.0, *_PAUSES_S):
            if found:
                account.session.pause(pause_s)
                due = [copy for each in states if each.key in found for copy in each.copies]
                found = self.stored.run(partial(incomplete_keys, container=container, copies=due))
        return found
