"""Reads MinIO's identities from its drives, where each is a JSON object below .minio.sys/config/iam/."""

import base64
import json
from typing import Any

from objstore.client.copying.errors import NotCopyable
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.identities.entries import StoreIdentities
from objstore.migrate.importing.identities.stores import built_in_policy, identities_in
from objstore.migrate.importing.minio_admin import parsing
from objstore.proxy.authz.iam.aws_policies import MINIO_POLICIES
from objstore.runtime.disk.minio_drives import SYSTEM_FOLDER

_FOLDERS = {
    "policies": ("policies", "/policy.json"),
    "users": ("users", "/identity.json"),
    "groups": ("groups", "/members.json"),
    "svcaccts": ("service-accounts", "/identity.json"),
    "user_mappings": ("policydb/users", ".json"),
    "group_mappings": ("policydb/groups", ".json"),
    "stsuser_mappings": ("policydb/sts-users", ".json"),
}
"""The folder of each table of MinIO's export, and what follows an entry's name in its key."""
_ENCRYPTED = "MinIO has encrypted them, as it does if it has a KMS; import them from a running MinIO"


def drive_identities(volume: MinioVolume, root_user: str, now_s: float) -> StoreIdentities:
    """Raises ClientError if any entry is unreadable, because it might be one that denies something.

    root_user: The access key of MinIO's root user, which the drives do not record.
    """
    with parsing("an identity on the drives"):
        tables = {name: _table(volume, *place) for name, place in _FOLDERS.items()}
        # MinIO does not store its built-in policies, and stored the others without an envelope until 2021.
        stored = {name: each.get("Policy", each) for name, each in tables["policies"].items()}
        tables["policies"] = {name: built_in_policy(name).document for name in MINIO_POLICIES} | stored
        tables["users"] = {name: each["credentials"] for name, each in tables["users"].items()}
        tables["svcaccts"] = {name: _service_account(each["credentials"]) for name, each in tables["svcaccts"].items()}
        found = identities_in(tables, root_user, now_s)
    if any(key.versions for key in volume.keys(SYSTEM_FOLDER, "config/iam/sts/")):
        found.notices.append("temporary credentials are not copied, so their holders must request new ones")
    return found


def _table(volume: MinioVolume, folder: str, suffix: str) -> dict[str, Any]:
    prefix, table = f"config/iam/{folder}/", {}
    for key in volume.keys(SYSTEM_FOLDER, prefix):
        if (content := volume.content(key)) is not None and key.name.endswith(suffix):
            if not content.startswith(b"{"):
                raise NotCopyable(_ENCRYPTED)
            table[key.name.removeprefix(prefix).removesuffix(suffix)] = json.loads(content)
    return table


def _service_account(credentials: dict[str, Any]) -> dict[str, Any]:
    """Returns the entry as an export has it. Its claims, including its policy, are in a JSON Web Token."""
    claims = json.loads(base64.urlsafe_b64decode(credentials["sessionToken"].split(".")[1]))
    policy = json.loads(base64.b64decode(claims["sessionPolicy"])) if claims.get("sessionPolicy") else None
    return credentials | {"parent": credentials["parentUser"], "claims": claims, "sessionPolicy": policy}
