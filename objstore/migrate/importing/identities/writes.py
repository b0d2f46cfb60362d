"""The requests that write or remove one identity in the destination. All functions raise ClientError."""

from datetime import UTC, datetime

from objstore.migrate.importing.identities.entries import (
    GROUP,
    POLICY,
    USER,
    ImportedEntry,
    ImportedGroup,
    ImportedPolicy,
    ImportedServiceAccount,
    ImportedUser,
)
from objstore.migrate.importing.minio_admin import MinioAdmin


def write_entry(admin: MinioAdmin, name: str, wanted: ImportedEntry, current: ImportedEntry | None) -> None:
    """Creates or replaces an entry. A user without a secret keeps the one that it has."""
    match wanted:
        case ImportedPolicy():
            admin.write("PUT", "add-canned-policy", {"name": name}, wanted.document)
        case ImportedGroup():
            _change_members(admin, name, [], is_removal=False)
            _attach(admin, name, wanted.policies, is_group=True)
            admin.write("PUT", "set-group-status", {"group": name, "status": _status(wanted.is_enabled)})
        case ImportedUser():
            _write_user(admin, name, wanted, current.groups if isinstance(current, ImportedUser) else ())
        case ImportedServiceAccount():
            # If the new form is refused, the key must not keep rights that the source has withdrawn.
            if current is not None:
                admin.write("DELETE", "delete-service-account", {"accessKey": name})
            _add_service_account(admin, name, wanted)


def remove_entry(admin: MinioAdmin, kind: str, name: str) -> None:
    if kind == POLICY:
        admin.write("DELETE", "remove-canned-policy", {"name": name})
    elif kind == GROUP:
        _change_members(admin, name, [], is_removal=True)
    else:
        admin.write("DELETE", "remove-user" if kind == USER else "delete-service-account", {"accessKey": name})


def set_user_status(admin: MinioAdmin, name: str, *, is_enabled: bool) -> None:
    admin.write("PUT", "set-user-status", {"accessKey": name, "status": _status(is_enabled)})


def _write_user(admin: MinioAdmin, name: str, user: ImportedUser, earlier_groups: tuple[str, ...]) -> None:
    """The user is disabled until the last step, so that it never has an Allow without the Deny that belongs to it."""
    if user.secret:
        admin.write("PUT", "add-user", {"accessKey": name}, {"secretKey": user.secret, "status": _status(False)})
    else:
        set_user_status(admin, name, is_enabled=False)
    _attach(admin, name, user.policies, is_group=False)
    for group in sorted({*earlier_groups} - {*user.groups}):
        _change_members(admin, group, [name], is_removal=True)
    for group in sorted({*user.groups} - {*earlier_groups}):
        _change_members(admin, group, [name], is_removal=False)
    if user.is_enabled:
        set_user_status(admin, name, is_enabled=True)


def _add_service_account(admin: MinioAdmin, name: str, account: ImportedServiceAccount) -> None:
    fields = {
        "targetUser": account.parent,
        "accessKey": name,
        "secretKey": account.secret,
        "name": account.name,
        "description": account.description,
        "status": _status(account.is_enabled),
        "policy": account.policy and account.policy.document,
        "expiration": datetime.fromtimestamp(account.until_s, UTC).isoformat(),
    }
    admin.write("PUT", "add-service-account", {}, fields)


def _change_members(admin: MinioAdmin, group: str, members: list[str], *, is_removal: bool) -> None:
    admin.write("PUT", "update-group-members", {}, {"group": group, "members": members, "isRemove": is_removal})


def _attach(admin: MinioAdmin, name: str, policies: tuple[str, ...], *, is_group: bool) -> None:
    query = {"userOrGroup": name, "isGroup": str(is_group).lower(), "policyName": ",".join(policies)}
    admin.write("PUT", "set-user-or-group-policy", query)


def _status(is_enabled: bool) -> str:
    return "enabled" if is_enabled else "disabled"
