"""Pinning, which records a key's state for the snapshots that were created since its last change.

The state is that of the key's listing row. A write that began before a snapshot can change the row later without having
pinned it, and a reader may see that. A pin is therefore made in three steps:

1. It is stored as UNDECIDED. From then on, readers do not trust the row, and help to decide the pin.
2. The row is read. It is at least as new as any that a reader has trusted.
3. The state replaces UNDECIDED by a conditional write, so all requests agree on one.

The state in a sealed snapshot is that of the latest entry that was not too late for it.
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cache, partial
from itertools import tee

from objstore.backend.consistency.conflicts import (
    REREADS,
)
from objstore.core.entries import null_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.listing import OF_VERSIONS, WRITE_TIMES
from objstore.core.names import RESERVED, ClientPath
from objstore.core.snapshots import (
    ABSENT,
    CATALOG_NAME,
    UNDECIDED,
    KeyPins,
    SnapshotCatalog,
    catalog_of,
    is_plain_state,
    plain_state,
    snapshots_container,
)
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.header_values import headers_with_prefix
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.response import Response
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import EmptyRecord
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable, contended
from objstore.proxy.adapter.store import Applied, NameState, Overtaken, Refused, WriteResult, written_time
from objstore.proxy.adapter.terms import WriteTerms

_FIRST_ROWS = 10
OF_OBJECT = "x-object-sysmeta-"


def read_pins(store: BoundStore, key: ClientPath) -> KeyPins:
    return pins_in(store.head(record_of(key)))


def pin(store: BoundStore, key: ClientPath, catalog: SnapshotCatalog, epoch: int, state: str | None = None) -> KeyPins:
    """Returns the key's pins, after adding one for the snapshot `epoch` if that is necessary.

    state: That of a kept key, whose rows in the bucket do not show it.
    """
    name, opened = record_of(key), None
    for _ in range(REREADS):
        pins = pins_in(store.head(name))
        if pins.state_in(epoch) not in (None, UNDECIDED):
            return pins
        # The UNDECIDED pin of another request is written again, because listings may not have it yet.
        if opened != pins:
            opened = pins.opened(epoch, catalog)
            if not _replace(store, name, pins, opened):
                opened = None
                continue
        decided = _decided_by_entries(store, key, opened) if state is None else opened.decided(state)
        if _replace(store, name, opened, decided):
            return decided
    raise contended()


def _decided_by_entries(store: BoundStore, key: ClientPath, opened: KeyPins) -> KeyPins:
    """An entry that was too late for one snapshot is in the next, so the key may have several states.

    The catalog is read again, because a reader may have learned of a seal before this proxy.
    """
    covered = opened.undecided_among(stored_catalog(store, key))
    seals = sorted({each.seal for each in covered} or {0})
    entries = dict(zip(seals, latest_entries(store, key, seals), strict=True))
    null = key._replace(obj=null_name(key.obj or ""))
    as_written = cache(partial(_as_written, store, null))
    states = {seal: as_written(state_of_entry(it)) if it and it.is_shown else ABSENT for seal, it in entries.items()}
    last = covered.pop().seal if covered else 0
    return opened.decided(states[last], [(each.epoch, states[each.seal]) for each in covered])


def _as_written(store: BoundStore, name: ClientPath, state: str) -> str:
    """Gives a plain state the object's original time. Its row has a later one if the upgrade has stored it again."""
    if not is_plain_state(state):
        return state
    found = store.head(name, if_expired=True)
    stored, written = (
        plain_state(at.normal) for at in (timestamp_in(found.headers, WRITTEN), written_time(found.headers))
    )
    return written if found.is_there and state == stored else state


def latest_entries(store: BoundStore, key: ClientPath, seals: Sequence[int]) -> list[ListedEntry | None]:
    """Returns the latest entry of a key for each of some ascending seals. For 0, it is the latest one now."""
    if len(seals) > 1 and not seals[0]:
        return [*latest_entries(store, key, [0]), *latest_entries(store, key, seals[1:])]
    query = {OF_VERSIONS: "true", WRITE_TIMES: "true", "end_marker": after_entries(key.obj or "")}
    rows = store.sealed(seals[-1]).rows(key, key.obj or "", expected=_FIRST_ROWS, more=query)
    return [
        next((entry for entry in entries if not entry.is_too_late(seal)), None)
        for seal, entries in zip(seals, tee(in_order(rows), len(seals)), strict=True)
    ]


def stored_catalog(store: BoundStore, bucket: ClientPath) -> SnapshotCatalog:
    found = store.head(record_of(bucket)._replace(obj=CATALOG_NAME))
    return catalog_of(headers_with_prefix(found.headers, OF_OBJECT) if found.is_there else {})


def state_of_entry(entry: ListedEntry) -> str:
    """Returns the state of a key that shows this entry."""
    return plain_state(time_of_row(entry.row)) if entry.is_null else entry.id


def time_of_row(row: Row) -> str:
    """Returns last_modified in the form of an id."""
    whole, _, fraction = row["last_modified"].partition(".")
    return f"{datetime.fromisoformat(whole).replace(tzinfo=UTC).timestamp():010.0f}.{fraction[:5]}"


def record_of(key: ClientPath) -> ClientPath:
    """Returns the name under which the pins of a key are stored."""
    return key._replace(container=snapshots_container(key.container or ""), obj=f"{RESERVED}{key.obj}")


def pins_in(record: NameState) -> KeyPins:
    return KeyPins.load(record.headers["content-type"] if record.is_there else "")


def if_pins_are(store: BoundStore, name: ClientPath, pins: KeyPins) -> WriteTerms:
    """Returns the terms of a write that replaces or deletes these pins."""

    def check() -> None:
        if pins_in(store.head(name)) != pins:
            raise OperationRefused(Response(HTTPStatus.PRECONDITION_FAILED))

    return WriteTerms(check)


def has_lost(result: WriteResult) -> bool:
    """Returns whether a conditional write has had no effect because of another one."""
    return isinstance(result, Overtaken) or (isinstance(result, Refused) and result.has_failed_condition)


def _replace(store: BoundStore, name: ClientPath, old: KeyPins, new: KeyPins) -> bool:
    """Returns False if another request has changed the pins."""
    result = store.write(name, EmptyRecord({"content-type": new.dump()}), terms=if_pins_are(store, name, old))
    if has_lost(result):
        return False
    if not isinstance(result, Applied):
        raise StoreUnavailable("The object's version could not be recorded for the bucket's snapshots.")
    return True
