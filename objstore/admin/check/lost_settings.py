"""Proposes the settings of a database that no drive has, and creates it again once an operator has confirmed them."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from objstore.admin.check import versions
from objstore.admin.check.context import CheckContext
from objstore.admin.check.drives import ring_of_datadir
from objstore.admin.check.facts import facts_about
from objstore.core import uploads
from objstore.core.entries import HAS_ENTRIES, HAS_KEPT_KEYS, HIDES_VERSIONS, SHARES_BODIES, entry_id, may_have_entries
from objstore.core.http.headers import title
from objstore.core.imported_ids import HAS_IMPORTED_IDS
from objstore.core.long_values import joined, piece_names
from objstore.core.names import RESERVED, SYSTEM_ACCOUNT, quoted
from objstore.core.object_lock import ACCOUNT_LOCKS, BUCKET_LOCK, VERSIONS_LOCKED
from objstore.core.snapshots import CATALOG, CATALOG_NAME, snapshots_container
from objstore.core.version_names import versions_container
from objstore.core.wire.check import CheckOperation, DatabaseSettings, ListedRow
from objstore.proxy.adapter.pins import OF_OBJECT
from objstore.proxy.server.identities.store import MARK as USES_IAM
from objstore.storage.db.stat_times import NEVER

_is_secret = re.compile(r"(?i)-key(-2)?\Z|secret").search
"""The keys of temporary URLs and of container sync."""
_is_long_value = re.compile(r"[0-9]+:eN").match
_LOST_OF_BUCKET = (
    "Its policy, ACL, public access block, default encryption, object lock settings, quota, lifecycle rules, trash, "
    "replication, notifications, CORS rules, website and tags are gone; set them again before clients write."
)
_LOST_OF_ACCOUNT = "Its quota, ACL, keys for temporary URLs and other metadata are gone; set them again."


class SettingsProposal(NamedTuple):
    settings: DatabaseSettings
    text: str


def salvaged_settings(context: CheckContext, datadir: str, hash_hex: str) -> DatabaseSettings | None:
    """Returns the settings in the quarantined files of a database on all drives: the most recent readable ones."""
    drives = context.drives
    asked = drives.of_ring(ring_of_datadir(datadir))
    results = drives.each(asked, lambda drive: drives.call(drive, CheckOperation.SALVAGE, hash_hex=hash_hex))
    found = [DatabaseSettings(*each) for some in results.values() for each in some]

    def rank(one: DatabaseSettings) -> tuple[bool, str, int]:
        changed = max(one.put_timestamp, one.delete_timestamp, *(at for _, at in (one.metadata or {}).values()))
        return one.metadata is not None, changed, found.count(one)

    return max(found, key=rank, default=None)


def proposed_settings(
    context: CheckContext, path: str, salvaged: DatabaseSettings | None, row: ListedRow | None
) -> SettingsProposal:
    """row: The container's live row in its account, if it has one."""
    times = [each for each in (salvaged and salvaged.put_timestamp, row and row.timestamp) if each and each != NEVER]
    created = times[0] if times else context.started.internal
    index = _policy_of(context, path, [each.policy_index for each in (row, salvaged) if each is not None])
    policy = context.drives.cluster.policies.by_index(str(index))
    where = f" in the storage policy {policy.name}" if "/" in path and policy is not None else ""
    text = f"It is created again{where}, and its {'objects' if '/' in path else 'buckets'} are listed again."
    metadata: Mapping[str, Sequence[str]]
    if salvaged is not None and salvaged.metadata is not None and salvaged.delete_timestamp <= salvaged.put_timestamp:
        metadata = salvaged.metadata
        text += " Its settings come from its quarantined file. Nothing has verified them, and they may be outdated."
    else:
        prefix = f"x-{'container' if '/' in path else 'account'}-sysmeta-"
        metadata = {title(prefix + name): [value, created] for name, value in _inferred(context, path)}
        is_visible = RESERVED not in path and not path.startswith(SYSTEM_ACCOUNT)
        text += f" {_LOST_OF_BUCKET if '/' in path else _LOST_OF_ACCOUNT}" * is_visible
        text += " The settings below are inferred from what it holds." * bool(metadata)
    settings = DatabaseSettings(path, created, NEVER, index, metadata)
    return SettingsProposal(settings, with_settings(text, settings))


def with_settings(text: str, settings: DatabaseSettings) -> str:
    """Appends a line for each item of metadata. The values of secrets are left out."""
    values = {name: value for name, (value, _) in (settings.metadata or {}).items() if value}
    for name in [each for each, value in values.items() if _is_long_value(value)]:
        with suppress(ValueError):  # A damaged value is shown as it is stored.
            pieces = piece_names(name, values[name])
            values[name] = joined(name, values) or ""
            values = {each: value for each, value in values.items() if each not in pieces[1:]}
    items = sorted(values.items())
    shown = ((name, "(secret)" if _is_secret(name) else value.replace("\n", " ")) for name, value in items)
    return "\n".join([text, *(f"{name}: {value}" for name, value in shown)])


def _policy_of(context: CheckContext, path: str, recorded: Sequence[int]) -> int:
    """Returns a recorded policy if it has objects or no policy has, and otherwise the one with the most objects."""
    query = "SELECT policy FROM used_containers WHERE path = ? ORDER BY object_count DESC, policy"
    used = [index for (index,) in context.spool.rows(query, path)]
    known = [each.index for each in context.drives.cluster.policies]
    return next((each for each in recorded if each in (used or known)), (used or known)[0])


def _inferred(context: CheckContext, path: str) -> Iterator[tuple[str, str]]:
    """Yields system metadata. A flag that only makes requests look for something is set whenever it may be needed."""
    account, _, container = path.partition("/")
    if account.startswith(SYSTEM_ACCOUNT):
        return
    if not container:
        yield from ((USES_IAM, "true"), (ACCOUNT_LOCKS, "true"))
    elif (bucket := versions.bucket_of_container(container)) is not None:
        yield from _catalog(context, account, bucket)
        if BUCKET_LOCK in context.scanned(f"{account}/{bucket}").sysmeta:
            yield VERSIONS_LOCKED, "true"
    elif may_have_entries(account, container):
        yield from _catalog(context, account, container)
        if _exists(context, f"{account}/{uploads.hidden_container(container)}"):
            yield uploads.BUCKET_FLAG, "true"
        if any(entry_id(each[len(path) + 1 :]) for _, _, each in context.spool.objects_in(path)):
            yield from dict.fromkeys((HAS_ENTRIES, HIDES_VERSIONS, SHARES_BODIES, HAS_IMPORTED_IDS), "true").items()
            yield "versions-enabled", "True"
            if _exists(context, f"{account}/{versions_container(container)}"):
                yield HAS_KEPT_KEYS, "true"
        elif _exists(context, f"{account}/{versions_container(container)}"):
            yield from (("versions-container", quoted(versions_container(container))), ("versions-enabled", "True"))
            yield from dict.fromkeys((SHARES_BODIES, HAS_IMPORTED_IDS), "true").items()


def _exists(context: CheckContext, container: str) -> bool:
    is_used = context.spool.value("SELECT 1 FROM used_containers WHERE path = ?", container)
    return bool(is_used) or context.scanned(container).is_live


def _catalog(context: CheckContext, account: str, bucket: str) -> Iterator[tuple[str, str]]:
    (facts,) = facts_about(context, [f"{account}/{snapshots_container(bucket)}/{CATALOG_NAME}"])
    if facts.state is not None and facts.is_live and (found := facts.state.description) is not None:
        own = (each for each in found.headers.items() if each[0].startswith(OF_OBJECT + CATALOG))
        yield from ((name.removeprefix(OF_OBJECT), value) for name, value in own)
