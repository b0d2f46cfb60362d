"""Reads the identities of the source and of the destination. All functions raise ClientError.

MinIO shows secrets only in the response to export-iam. That is an unencrypted ZIP archive with one JSON object for each
table, and it stays in memory. It has neither the root user nor temporary credentials.
"""

import io
import json
import zipfile
import zlib
from collections import defaultdict
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from objstore.client.errors import ClientError, RequestRefused
from objstore.core.timestamp import LAST_DATE_S
from objstore.migrate.importing.identities.entries import (
    GROUP,
    ROOT,
    SERVICE_ACCOUNT,
    USER,
    ImportedGroup,
    ImportedPolicy,
    ImportedServiceAccount,
    ImportedUser,
    StoreIdentities,
)
from objstore.migrate.importing.minio_admin import MinioAdmin, parsing
from objstore.proxy.authz.iam.aws_policies import MINIO_POLICIES
from objstore.proxy.authz.policy.minio_policies import PolicyJson, effect_of, identity_policy
from objstore.proxy.s3.minio_admin.policies import minio_form

_TABLES = ("policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings", "stsuser_mappings")
_TABLE_BYTES_MAX = 64 << 20
"""An account's identities have at most 4 MiB, so a larger table could not be copied anyway."""
_OWN_CLAIMS = frozenset({"accessKey", "parent", "sa-policy", "sessionPolicy", "sessionPolicy-extracted", "exp"})
"""A service account with any other claim has its rights from a login through LDAP or OpenID Connect."""
_EXTERNAL = "it belongs to LDAP or OpenID Connect; see doc/s3-iam.md to give it the policies {}"
_EXTERNAL_PARENT = "its parent {} logs in through LDAP or OpenID Connect; create a new key for the application"
_UNKNOWN_PARENT = "its parent {} is not a user of the source; if that is the root user, import with the root user's key"


def source_identities(admin: MinioAdmin, now_s: float) -> StoreIdentities:
    found = parse_export(admin.download("export-iam"), admin.s3.credentials.key_id, now_s)
    try:
        sessions = admin.read("list-access-keys-bulk", all="true", listType="sts-only")
    except RequestRefused:  # Older releases of MinIO cannot list them.
        found.notices.append("temporary credentials are not copied, so their holders must request new ones")
        return found
    with parsing("the list of temporary credentials"):
        holders = sorted(name for name, keys in (sessions or {}).items() if keys.get("stsKeys"))
    found.notices += [
        f"the temporary credentials of {name} are not copied; it must request new ones" for name in holders
    ]
    return found


def parse_export(archive: bytes, key_id: str, now_s: float) -> StoreIdentities:
    """key_id: The access key that has made the export."""
    with parsing("the source's export of its identities"):
        return identities_in(_tables(archive), key_id, now_s)


def identities_in(tables: Mapping[str, Any], key_id: str, now_s: float) -> StoreIdentities:
    """Interprets the tables of an export. The caller must be inside parsing()."""
    found = StoreIdentities()
    found.policies = {name: _policy(identity_policy(each)) for name, each in tables["policies"].items()}

    def attached(table: str, name: str) -> tuple[str, ...]:
        names = _names(tables[table].get(name, {}).get("policy"))
        return tuple(each for each in names if each in found.policies)

    memberships = defaultdict(list)
    for name, group in sorted(tables["groups"].items()):
        found.groups[name] = ImportedGroup(_is_on(group["status"]), attached("group_mappings", name))
        for member in set(group.get("members") or ()):
            memberships[member].append(name)
    for name, user in tables["users"].items():
        policies, groups = attached("user_mappings", name), tuple(memberships[name])
        found.users[name] = ImportedUser(_is_on(user["status"]), policies, groups, _text(user["secretKey"]))
    mappings = {"user_mappings": USER, "stsuser_mappings": USER, "group_mappings": GROUP}
    for table, kind in mappings.items():
        for name in tables[table]:
            if found.entry(kind, name) is None and (policies := attached(table, name)):
                found.refused[kind, name] = _EXTERNAL.format(", ".join(policies))
    _add_service_accounts(found, tables["svcaccts"], key_id, now_s)
    return found


def _tables(archive: bytes) -> dict[str, Any]:
    """A missing table is an error, because its entries would count as deleted."""
    try:
        with zipfile.ZipFile(io.BytesIO(archive)) as files:
            members = {name: files.getinfo(f"iam-assets/{name}.json") for name in _TABLES}
            if any(each.file_size > _TABLE_BYTES_MAX for each in members.values()):
                raise ClientError(f"a table of the source's identities exceeds {_TABLE_BYTES_MAX >> 20} MiB")
            return {name: json.loads(files.read(each)) or {} for name, each in members.items()}
    except zipfile.BadZipFile, zlib.error, EOFError, RuntimeError:
        raise ValueError from None


def _add_service_accounts(found: StoreIdentities, table: Mapping[str, Any], key_id: str, now_s: float) -> None:
    # A parent that is no user is the root user or a deleted one. Only the caller's own has proved to have rights.
    caller = table[key_id]["parent"] if key_id in table else key_id
    for name, account in table.items():
        parent, policy = _text(account["parent"]), account.get("sessionPolicy") or {}
        if not _OWN_CLAIMS.issuperset(account.get("claims") or ()):
            found.refused[SERVICE_ACCOUNT, name] = _EXTERNAL_PARENT.format(parent)
        elif parent not in found.users and parent != caller:
            found.refused[SERVICE_ACCOUNT, name] = _UNKNOWN_PARENT.format(parent)
        elif 0 < _seconds(account.get("expiration")) <= now_s:
            found.notices.append(f"the service account {name} has expired, and is not copied")
        else:
            has_policy = policy.get("Version") or policy.get("Statement")
            found.service_accounts[name] = _service_account(
                account | {"accountStatus": account["status"]},
                parent if parent in found.users else ROOT,
                identity_policy(policy) if has_policy else None,
            )


def destination_identities(admin: MinioAdmin) -> StoreIdentities:
    """The service accounts lack their policies, which service_account_in() adds."""
    with parsing("the destination's list of identities"):
        found = StoreIdentities({name: _policy(each) for name, each in admin.read("list-canned-policies").items()})
        for name in admin.read("groups"):
            group = admin.read("group", group=name)
            found.groups[name] = ImportedGroup(_is_on(group["status"]), _names(group["policy"]))
        for name, user in admin.read("list-users").items():
            groups = tuple(sorted(user.get("memberOf", ())))
            found.users[name] = ImportedUser(_is_on(user["status"]), _names(user.get("policyName")), groups)
        for parent, keys in admin.read("list-access-keys-bulk", all="true", listType="svcacc-only").items():
            for each in keys["serviceAccounts"]:
                account = _service_account(each, parent if parent in found.users else ROOT, None)
                found.service_accounts[each["accessKey"]] = account
    return found


def service_account_in(admin: MinioAdmin, name: str, parent: str) -> ImportedServiceAccount:
    """Reads a service account of the destination, which costs a key derivation on both sides."""
    account = admin.read("info-service-account", accessKey=name)
    with parsing("the destination's service account"):
        return _service_account(account, parent, None if account["impliedPolicy"] else json.loads(account["policy"]))


def as_on_minio(policy: ImportedPolicy) -> ImportedPolicy:
    """Returns what the import would make of a policy's text if the source had it."""
    return _policy(identity_policy(policy.document))


def built_in_policy(name: str) -> ImportedPolicy:
    return _policy(minio_form(MINIO_POLICIES[name]))


def _service_account(fields: Mapping[str, Any], parent: str, policy: PolicyJson | None) -> ImportedServiceAccount:
    name, description, secret = (_text(fields.get(each) or "") for each in ("name", "description", "secretKey"))
    until_s, own = _seconds(fields.get("expiration")), None if policy is None else _policy(policy)
    return ImportedServiceAccount(_is_on(fields["accountStatus"]), parent, name, description, until_s, own, secret)


def _policy(document: PolicyJson) -> ImportedPolicy:
    return ImportedPolicy(document, json.dumps(effect_of(document), sort_keys=True))


def _names(text: str | None) -> tuple[str, ...]:
    return tuple(sorted({name.strip() for name in (text or "").split(",")} - {""}))


def _is_on(status: str) -> bool:
    return status in ("enabled", "on")


def _seconds(expiry: str | None) -> int:
    """MinIO writes 1970 or the year 1 for a key that never expires."""
    return min(max(int(datetime.fromisoformat(expiry).timestamp()), 0), LAST_DATE_S) if expiry else 0


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise TypeError
    return value
