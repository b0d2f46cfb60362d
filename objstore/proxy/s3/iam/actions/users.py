"""Users, their access keys, and groups."""

import base64
import secrets
from collections.abc import Mapping
from functools import partial

from objstore.proxy.authz.iam.directory import EXTERNAL_PATH, GROUP, USER, USER_ID_PREFIX, IamAccessKey, IamIdentity
from objstore.proxy.authz.iam.sealed_ids import KEY_PREFIX
from objstore.proxy.authz.iam.service import KEYSTONE_ID, policy_generation
from objstore.proxy.s3.iam.actions.attachments import check_no_policies, check_policy_exists, requested_boundary
from objstore.proxy.s3.iam.actions.tags import authorize_creation, requested_tags
from objstore.proxy.s3.iam.call import IamAction, IamCall, check_limit, missing
from objstore.proxy.s3.iam.query import Fields, QueryRefused, iso_time

_KEYS_MAX, GROUPS_MAX = 2, 10
_SECRET_BYTES = 25


def new_secret() -> str:
    """Returns 40 letters and digits, which need no quoting in shells, URLs or configuration files."""
    return base64.b32encode(secrets.token_bytes(_SECRET_BYTES)).decode().lower()


def new_id(prefix: str) -> str:
    return prefix + new_secret()[:17].upper()


def list_identities(kind: str, call: IamCall) -> dict[str, IamIdentity]:
    """Authorizes a listing, and returns the identities under PathPrefix. Raises QueryRefused."""
    call.authorize(call.directory.arn(kind, ""))
    prefix = call.path_prefix()
    return {key: each for key, each in call.directory.identities(kind).items() if each.path.startswith(prefix)}


def _list(kind: str, call: IamCall) -> Fields:
    return call.page(f"{kind.title()}s", list_identities(kind, call), partial(call.described, kind))


def _rename(kind: str, call: IamCall) -> IamIdentity:
    """Applies the new name and path. As on AWS, the caller needs the permission for both ARNs."""
    identity, table = call.identity(kind), call.directory.identities(kind)
    del table[identity.name.lower()]
    identity.name = call.name(kind, f"New{kind.title()}Name", identity.name)
    identity.path = call.path("NewPath", identity.path)
    call.authorize_entry(kind, identity)
    call.check_new(kind, table, identity.name)
    table[identity.name.lower()] = identity
    return identity


# Users


def _create_user(call: IamCall) -> Fields:
    user = IamIdentity(name=call.name(USER), path=call.path(), created_s=call.now_s, tags=requested_tags(call))
    user.id, user.boundary, user.is_bound = new_id(USER_ID_PREFIX), requested_boundary(call), True
    authorize_creation(call, USER, user, {"iam:permissionsboundary": (user.boundary,)} if user.boundary else {})
    check_policy_exists(call, user.boundary)
    call.check_new(USER, call.directory.users, user.name)
    _connect_to_external_user(call, user)
    call.directory.users[user.name.lower()] = user
    return [("User", call.described(USER, user))]


def _connect_to_external_user(call: IamCall, user: IamIdentity) -> None:
    """Decides whether a new user's policies will apply to the external user of its name. Raises QueryRefused.

    They do only if the creation changes nothing for that user, and later calls are authorized on that user's own ARN.
    """
    external = _external_name(call, user.name)
    has_own_arn = call.caller.is_administrator or (user.name, user.path) == (external, "/")
    if has_own_arn and not (user.boundary or user.tags):
        user.generation = policy_generation(call.identities, f"{call.directory.owner}:{user.name}")
        return
    if external is not None:
        raise _exists_externally(external)
    user.make_standalone()


def _external_name(call: IamCall, name: str) -> str | None:
    """Returns the name of the account's external user that differs at most in case, or None."""
    owner = call.directory.owner
    if not call.identities.can_list_users(owner) and KEYSTONE_ID.fullmatch(name.lower()):
        return name.lower()
    found = call.identities.external_name(f"{owner}:{name}")
    return None if found is None else found.partition(":")[2]


def _exists_externally(name: str) -> QueryRefused:
    return QueryRefused(
        "EntityAlreadyExists",
        f"{name} is a user of the cluster's configuration, LDAP or Keystone. To give that user policies, create the "
        f"user {name} without a path, a boundary or tags, and add them afterwards.",
    )


def _get_user(call: IamCall) -> Fields:
    own = call.caller.user.partition(":")[2]
    if call.parameters.get("UserName") is None and call.caller.is_administrator:
        # Tools learn their account from this call, and an account's owner need not be in the directory.
        call.authorize(call.caller.arn)
        user = call.directory.users.get(own.lower()) or IamIdentity(name=own, created_s=0)
    else:
        user = call.user_or_caller()
    return [("User", call.described(USER, user))]


def _update_user(call: IamCall) -> None:
    user = call.identity(USER)
    old_name = user.name
    if not user.is_standalone and _external_name(call, old_name) is not None:
        _require_administrator(call, f"The policies of {old_name} apply to the external user of that name.")
    _rename(USER, call)
    if user.keys:
        _check_not_external(call, user)
    user.is_bound |= user.name != old_name  # Grants to the new name were meant for someone else.
    if user.name.lower() != old_name.lower():
        if (external := _external_name(call, user.name)) is not None:
            raise _exists_externally(external)
        user.make_standalone()


def _require_administrator(call: IamCall, why: str) -> None:
    """Refuses a renaming that would give policies to external users, or take them away."""
    if not call.caller.is_administrator:
        raise QueryRefused("AccessDenied", f"{why} Only an owner of the account can change its name or its path.")


def _delete_user(call: IamCall) -> None:
    user = call.identity(USER)
    check_no_policies(USER, user)
    if user.keys or user.groups:
        step = "Delete the user's access keys" if user.keys else "Remove the user from all groups"
        raise QueryRefused("DeleteConflict", f"The user {user.name} cannot be deleted yet. {step} first.")
    del call.directory.users[user.name.lower()]


def _no_credentials(element: str, call: IamCall) -> Fields:
    """Lists a kind of credentials that no user here has. Tools list them before they delete a user."""
    call.user_or_caller()
    return call.page(element, {}, str)


def _no_virtual_devices(call: IamCall) -> Fields:
    call.authorize(call.directory.arn("mfa", ""))
    call.parameters.get("AssignmentStatus")
    return call.page("VirtualMFADevices", {}, str)


def _no_login_profile(call: IamCall) -> None:
    raise missing(f"The login profile of {call.user_or_caller().name}")


def _no_aliases(call: IamCall) -> Fields:
    call.authorize("*")
    return call.page("AccountAliases", {}, str)


# Access keys


def _check_not_external(call: IamCall, user: IamIdentity) -> None:
    """Refuses a key with which an account's owner could act as a user whom the operator manages."""
    for name in {user.name, user.path[1:] + user.name}:
        identity = f"{call.directory.owner}:{name}"
        if call.identities.is_external(identity):
            why = f"{identity} is a user of the cluster's configuration or directory, and cannot have IAM access keys."
            raise QueryRefused("InvalidInput", f"{why} The operator adds keys with: objstore user add-key")


def _check_enabled(user: IamIdentity) -> None:
    if user.is_disabled:
        raise QueryRefused("InvalidInput", f"The user {user.name} is disabled. First run: mc admin user enable")


def _key_fields(call: IamCall, user: IamIdentity, key_id: str) -> Fields:
    key = user.keys[key_id]
    fields: Fields = [("UserName", user.name), ("AccessKeyId", key_id)]
    has_expired = key.service is not None and key.service.until_s is not None and key.service.until_s <= call.now_s
    status = "Active" if key.is_active and not (user.is_disabled or has_expired) else "Inactive"
    return [*fields, ("Status", status), ("CreateDate", iso_time(key.created_s))]


def _named_key(call: IamCall) -> tuple[IamIdentity, str]:
    user, key_id = call.user_or_caller(), call.parameters.required("AccessKeyId").strip()
    if key_id not in user.keys:
        raise missing(f"The access key {key_id[:128]} of {user.name}")
    return user, key_id


def _create_key(call: IamCall) -> Fields:
    user = call.user_or_caller()
    call.caller.check_may_set_keys(user)
    if user.stands_for:
        why = f"The user {user.name} holds only the service accounts of {user.stands_for}."
        raise QueryRefused("InvalidInput", f"{why} An owner adds one with: mc admin accesskey create")
    _check_not_external(call, user)
    _check_enabled(user)
    check_limit([key for key in user.keys.values() if key.service is None], _KEYS_MAX, "access keys for a user")
    key_id = call.identities.ids.new(KEY_PREFIX, call.directory.owner)
    user.keys[key_id] = IamAccessKey(new_secret(), call.now_s)
    return [("AccessKey", [*_key_fields(call, user, key_id), ("SecretAccessKey", user.keys[key_id].secret)])]


def _list_keys(call: IamCall) -> Fields:
    user = call.user_or_caller()
    return call.page("AccessKeyMetadata", {key_id: key_id for key_id in user.keys}, partial(_key_fields, call, user))


def _update_key(call: IamCall) -> None:
    user, key_id = _named_key(call)
    call.caller.check_may_set_keys(user)
    user.keys[key_id].is_active = call.parameters.choice("Status", ("Active", "Inactive")) == "Active"
    if user.keys[key_id].is_active:
        _check_enabled(user)


def _delete_key(call: IamCall) -> None:
    user, key_id = _named_key(call)
    del user.keys[key_id]


# Groups


def _members_of(call: IamCall, group_key: str) -> dict[str, IamIdentity]:
    return {key: user for key, user in call.directory.users.items() if group_key in user.groups}


def _create_group(call: IamCall) -> Fields:
    group = IamIdentity(name=call.name(GROUP), id=new_id("AGPA"), path=call.path(), created_s=call.now_s)
    authorize_creation(call, GROUP, group)
    call.check_new(GROUP, call.directory.groups, group.name)
    call.directory.groups[group.name.lower()] = group
    return [("Group", call.described(GROUP, group))]


def _get_group(call: IamCall) -> Fields:
    group = call.identity(GROUP)
    users = call.page("Users", _members_of(call, group.name.lower()), partial(call.described, USER))
    return [("Group", call.described(GROUP, group)), *users]


def _update_group(call: IamCall) -> None:
    old, old_path, group = call.name(GROUP).lower(), call.identity(GROUP).path, _rename(GROUP, call)
    if EXTERNAL_PATH in (old_path, group.path):
        _require_administrator(call, f"A group with the path {EXTERNAL_PATH} includes the external users of its name.")
    for user in _members_of(call, old).values():
        user.groups[user.groups.index(old)] = group.name.lower()


def _delete_group(call: IamCall) -> None:
    group = call.identity(GROUP)
    check_no_policies(GROUP, group)
    if _members_of(call, group.name.lower()):
        raise QueryRefused("DeleteConflict", f"The group {group.name} still has users. Remove them first.")
    del call.directory.groups[group.name.lower()]


def _membership(call: IamCall) -> tuple[str, IamIdentity]:
    group, name = call.identity(GROUP), call.name(USER)
    user = call.directory.users.get(name.lower())
    if user is None:
        raise missing(f"The user {name}")
    return group.name.lower(), user


def _add_member(call: IamCall) -> None:
    group, user = _membership(call)
    if group not in user.groups:
        check_limit(user.groups, GROUPS_MAX, "groups for a user")
        user.groups.append(group)


def _remove_member(call: IamCall) -> None:
    group, user = _membership(call)
    if group in user.groups:
        user.groups.remove(group)


def _groups_of_user(call: IamCall) -> Fields:
    groups = {key: call.directory.groups[key] for key in call.identity(USER).groups}
    return call.page("Groups", groups, partial(call.described, GROUP))


ACTIONS: Mapping[str, IamAction] = {
    "CreateUser": _create_user,
    "GetUser": _get_user,
    "UpdateUser": _update_user,
    "DeleteUser": _delete_user,
    "ListUsers": partial(_list, USER),
    "CreateAccessKey": _create_key,
    "ListAccessKeys": _list_keys,
    "UpdateAccessKey": _update_key,
    "DeleteAccessKey": _delete_key,
    "CreateGroup": _create_group,
    "GetGroup": _get_group,
    "UpdateGroup": _update_group,
    "DeleteGroup": _delete_group,
    "ListGroups": partial(_list, GROUP),
    "AddUserToGroup": _add_member,
    "RemoveUserFromGroup": _remove_member,
    "ListGroupsForUser": _groups_of_user,
    "GetLoginProfile": _no_login_profile,
    "DeleteLoginProfile": _no_login_profile,
    "ListAccountAliases": _no_aliases,
    "ListMFADevices": partial(_no_credentials, "MFADevices"),
    "ListServiceSpecificCredentials": partial(_no_credentials, "ServiceSpecificCredentials"),
    "ListSigningCertificates": partial(_no_credentials, "Certificates"),
    "ListSSHPublicKeys": partial(_no_credentials, "SSHPublicKeys"),
    "ListVirtualMFADevices": _no_virtual_devices,
}
