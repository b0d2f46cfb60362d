"""The items of the ledger for users, access keys and IAM directories."""

from collections.abc import Iterator
from dataclasses import asdict
from functools import partial
from typing import Any

from objstore.admin.configuration.credentials import ROOT_SECRET, TOKEN_KEYS, CredentialLines, is_valid
from objstore.admin.configuration.replica import locked_replica, send_to_others
from objstore.admin.configuration.settings import store_entry
from objstore.admin.site.ledger import FieldValues
from objstore.admin.site.store import SiteConflict, SiteStore
from objstore.cluster.configuration.record import read_record
from objstore.core.rate_limits import is_limit_entry
from objstore.proxy.authz.iam.directory import (
    IamAccessKey,
    IamDirectory,
    IamIdentity,
    IamPolicyVersion,
    IamProvider,
    IamServiceAccount,
    ManagedPolicy,
)
from objstore.proxy.authz.iam.service import DirectoryChangeRefused
from objstore.proxy.middleware.auth.tempauth.users import GENERATION_LINE
from objstore.runtime import green

AUTHOR = "the other site"
_TABLES = ("users", "groups", "roles", "policies", "providers")
_ACCOUNT = "account"


class ConfigurationItem:
    """The item `users`, with a field for each user, access key, limit and named encryption key."""

    def __init__(self, store: SiteStore) -> None:
        self._directory = store.directory

    def read(self, name: str, known: FieldValues) -> FieldValues:
        with locked_replica(self._directory) as replica:
            # The lines of a node that lags behind its cluster would look like changes.
            config = replica.synchronize().config if replica.register else read_record(self._directory).config
            lines = replica.files.credentials()
        found = {key: config.value(key) for key in filter(is_limit_entry, config.entries)}
        found |= {key: text for key, text in lines.values.items() if key not in (TOKEN_KEYS, ROOT_SECRET)}
        found |= {key: text for key, text in known.items() if _is_fixed(key, lines)}
        return {key: text for key, text in found.items() if text}

    def write(self, name: str, before: FieldValues, after: FieldValues, *, may_lower: bool = False) -> None:
        """may_lower: Generations may fall, because this cluster has no grants."""
        changes = {key: after.get(key) for key in before | after if before.get(key) != after.get(key)}
        entries = {key: changes.pop(key) for key in list(changes) if is_limit_entry(key) or key.startswith(ROOT_SECRET)}
        if any(text is not None and not (text.isprintable() and is_valid(key, text)) for key, text in changes.items()):
            raise SiteConflict("the other site has a line that this release does not accept; upgrade this site")
        with locked_replica(self._directory) as replica:
            own = {} if may_lower else replica.files.credentials().values
            changes = {key: text for key, text in changes.items() if not _is_lowered(key, own.get(key), text)}
            replica.files.put_credentials(changes)
            lines = replica.files.credentials()
            config = replica.synchronize(AUTHOR, lambda _: changes).config if replica.register else None
        if config is not None:
            send_to_others(self._directory, config)
        for key, text in entries.items():
            if not _is_fixed(key, lines):
                store_entry(self._directory, key, partial(_constant, text), AUTHOR, "site", key)
        replica.files.wait_for_proxy()


def _constant(text: str | None, config: object) -> str | None:
    return text


def _is_lowered(key: str, own: str | None, text: str | None) -> bool:
    """A lower generation would give a new user the grants of a removed one. The next round sends the higher one."""
    return key.startswith(f"tempauth.{GENERATION_LINE}") and int(text or 0) < int(own or 0)


def _is_fixed(key: str, lines: CredentialLines) -> bool:
    """Returns whether a field cannot change here, because its filter is not in use or objects depend on its value."""
    return not is_limit_entry(key) and (
        lines.place(key) is None or (key.startswith(ROOT_SECRET) and key in lines.values)
    )


class IamItems:
    """The items `iam/OWNER`. Each entry, key, membership and policy of an identity is a field of its own."""

    def __init__(self, store: SiteStore) -> None:
        self._store = store

    def names(self) -> list[str]:
        return [f"iam/{owner}" for owner in green.in_hub(self._store.proxy.access_keys.owners)]

    def read(self, name: str, known: FieldValues) -> FieldValues | None:
        directory = green.in_hub(lambda: self._store.proxy.access_keys.directory(name.partition("/")[2], fresh=True))
        return None if directory is None else dict(iam_fields(directory))

    def write(self, name: str, before: FieldValues, after: FieldValues) -> None:
        def apply(directory: IamDirectory) -> None:
            # Only the differences are applied, because a client may have changed the directory since it was read.
            kept = {key: value for key, value in iam_fields(directory) if key in after or key not in before}
            fill_directory(directory, kept | {key: value for key, value in after.items() if before.get(key) != value})

        try:
            green.in_hub(partial(self._store.proxy.access_keys.change, after[_ACCOUNT], name.partition("/")[2], apply))
        except DirectoryChangeRefused as error:
            raise SiteConflict(str(error)) from None


def iam_fields(directory: IamDirectory) -> Iterator[tuple[str, Any]]:
    """Yields the fields, whose names have the entries' IDs, so that a renamed user's keys are the same fields."""
    yield _ACCOUNT, directory.account
    for table in _TABLES:
        for key, entry in getattr(directory, table).items():
            content, prefix = asdict(entry), f"{table} {entry.id or key}"
            if isinstance(entry, IamIdentity):
                parts = {part: content.pop(part) for part in ("keys", "inline")}
                parts["attached"] = dict.fromkeys(content.pop("attached"), True)
                if table == "users":
                    groups = {name: directory.groups[name].id or name for name in content.pop("groups")}
                    parts["groups"] = dict.fromkeys(groups.values(), True)
                yield from ((f"{prefix} {part} {name}", each[name]) for part, each in parts.items() for name in each)
            yield prefix, {"key": key, **content}


def fill_directory(directory: IamDirectory, fields: FieldValues) -> None:
    """Replaces a directory's entries. A field that refers to a removed entry is dropped."""
    entries: dict[tuple[str, str], Any] = {}
    for table in _TABLES:
        setattr(directory, table, {})
    for name, value in sorted(fields.items()):
        if name.count(" ") == 1:
            (table, entry_id), content = name.split(" "), dict(value)
            key = content.pop("key")
            entries[table, entry_id] = getattr(directory, table)[key] = _entry(table, content)
    for name, value in fields.items():
        if name.count(" ") < 3:
            continue
        table, entry_id, part, key = name.split(" ", 3)
        if (identity := entries.get((table, entry_id))) is None:
            continue
        if part == "keys":
            service = value["service"] and IamServiceAccount(**value["service"])
            identity.keys[key] = IamAccessKey(**{**value, "service": service})
        elif part == "inline":
            identity.inline[key] = value
        elif part == "attached" and directory.policy(key) is not None:
            identity.attached.append(key)
        elif part == "groups" and (group := entries.get(("groups", key))) is not None:
            identity.groups += [group.name.lower()] if directory.groups[group.name.lower()] is group else []


def _entry(table: str, content: dict[str, Any]) -> IamIdentity | ManagedPolicy | IamProvider:
    if table == "policies":
        versions = {name: IamPolicyVersion(**each) for name, each in content["versions"].items()}
        return ManagedPolicy(**{**content, "versions": versions})
    return IamProvider(**content) if table == "providers" else IamIdentity(**content)


def is_key_field(name: str) -> bool:
    """Returns whether a field of these items lets a client authenticate."""
    return name.startswith(("tempauth.", "ldapauth.")) or name.split(" ")[2:3] == ["keys"]
