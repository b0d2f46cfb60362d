"""Proves from the cluster's drives that versions have all their replicas or fragments.

An acknowledged write proves only a quorum. The functions run in the thread of StoredKeys.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice

from objstore.admin.check import versions
from objstore.admin.check.context import CheckContext
from objstore.admin.check.drives import CONTAINER_RING
from objstore.admin.check.facts import FACTS_AT_ONCE, ObjectFacts, read_facts
from objstore.admin.check.redundancy import copy_findings
from objstore.admin.check.references import ReferenceKind
from objstore.admin.check.repairs import send_row
from objstore.client.copying.version import ListedObject
from objstore.core import uploads
from objstore.core.entries import HAS_ENTRIES, entry_name
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL


def incomplete_keys(context: CheckContext, container: str, copies: Iterable[ListedObject]) -> dict[str, str]:
    """Reads every stored copy of some versions and of their parts, and starts the repair of what is missing.

    container: account/bucket.
    Returns the reason for each key that lacks full redundancy.
    """
    sysmeta, found = context.listings.states([container])[container].sysmeta, {}
    waiting = {stored_path(container, sysmeta, copy): copy.key for copy in copies}
    seen = set(waiting)
    while waiting:
        keys = {path: waiting.pop(path) for path in list(islice(waiting, FACTS_AT_ONCE))}
        paths = {context.drives.hash_of(path): path for path in keys}
        for facts in read_facts(context, paths, paths):
            key = keys[paths[facts.hash_hex]]
            if reason := _shortfall(context, facts):
                found[key] = reason
            needed = set(_needed_by(context, container, facts)) - seen
            seen |= needed
            waiting |= dict.fromkeys(needed, key)
    return found


def stored_path(container: str, sysmeta: Mapping[str, str], copy: ListedObject) -> str:
    """Returns the name under which a listed version is stored."""
    if copy.id == NULL:
        return f"{container}/{copy.key}"
    if HAS_ENTRIES in sysmeta:
        return f"{container}/{entry_name(copy.key, Timestamp.parse(copy.id))}"
    account, _, bucket = container.partition("/")
    return versions.version_path(account, bucket, copy.key, copy.id)


def _shortfall(context: CheckContext, facts: ObjectFacts) -> str:
    state = facts.state
    if state is None or not state.is_live or facts.meaning is None:
        return "no drive has it"
    for finding in copy_findings(context, state, facts.path):
        if finding.repair is not None:
            finding.repair()
        return finding.detail
    if len(state.descriptions) < len(state.holders):
        return "a drive could not read its copy"
    for path, replicas in facts.rows.items():
        rows = (facts.listed_row(rows) for rows in replicas.values())
        count = sum(row is not None and not row.is_deleted for row in rows)
        if count < context.drives.replica_count(CONTAINER_RING, context.drives.hash_of(path)):
            send_row(context, state, facts.name, [path])
            return f"only {count} replica(s) of the listing have it"
    return "" if facts.rows else "no listing has it"


def _needed_by(context: CheckContext, container: str, facts: ObjectFacts) -> Iterator[str]:
    for reference in facts.meaning.references if facts.meaning else ():
        if reference.kind is ReferenceKind.NEEDS:
            yield reference.target
        elif reference.kind is ReferenceKind.KEEPS and reference.size:  # The manifest is encrypted.
            account, _, bucket = container.partition("/")
            parts = f"{account}/{uploads.hidden_container(bucket)}"
            prefix = uploads.parts_prefix(reference.target.rpartition("/")[2])
            yield from (f"{parts}/{name}" for name in context.listings.names_with_prefix(parts, prefix))
