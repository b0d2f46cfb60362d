"""Accepts that snapshots lack the lost versions to which a key's pins refer."""

from collections.abc import Collection
from functools import partial

from objstore.admin.check import versions
from objstore.admin.check.context import CheckContext
from objstore.admin.check.facts import ObjectFacts, read_facts
from objstore.admin.check.findings import AcceptableLoss
from objstore.admin.check.repairs import send_row
from objstore.admin.check.subjects import subject_of
from objstore.core.names import quoted
from objstore.core.snapshots import ABSENT, KeyPins, catalog_of
from objstore.core.timestamp import Timestamp
from objstore.core.wire.request import of_policy


def loss_of_pins(context: CheckContext, facts: ObjectFacts, missing: Collection[str]) -> AcceptableLoss | None:
    """missing: The targets of the pins that no drive has."""
    state, (account, bucket, key, *_) = facts.state, subject_of(facts.path)
    if state is None or (found := state.description) is None or context.drives.has_stale_drives():
        return None
    old = KeyPins.load(found.headers.get("content-type", ""))
    lost = {each for _, each in old.pins if versions.pinned_version(account, bucket, key, each) in missing}
    new = KeyPins(tuple((epoch, ABSENT if each in lost else each) for epoch, each in old.pins))
    names = [each.name for each in catalog_of(facts.bucket.sysmeta).snapshots if old.state_in(each.epoch) in lost]
    changed = Timestamp.parse(found.row[4] or state.timestamp)
    text = f"These snapshots no longer have the key: {', '.join(names)}."
    return AcceptableLoss(text, repr(sorted(lost)), partial(_store, context, facts, new, changed))


def _store(context: CheckContext, facts: ObjectFacts, pins: KeyPins, changed: Timestamp) -> None:
    """The POST directly follows the change that was read, so that a client's concurrent change wins against it."""
    drives, state = context.drives, facts.state
    assert state is not None
    at = Timestamp(changed.ticks + 1).internal
    headers = [of_policy(state.policy.index), ("X-Timestamp", at), ("Content-Type", pins.dump())]
    target = quoted(f"/{drives.partition(state.ring, state.hash_hex)}/{facts.path}")
    for drive in state.holders:
        drives.client.request(drives.location(drive), "POST", target, headers)
    (now,) = read_facts(context, {facts.hash_hex: facts.path})
    if now.state is not None and now.state.description is not None:
        send_row(context, now.state, now.name, list(now.rows))
