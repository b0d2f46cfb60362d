"""Users and groups. A user is an IAM user with a chosen access key that has the user's name."""

import re

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.iam.chosen_keys import CHOSEN_ID_RULE, is_chosen_id
from objstore.proxy.authz.iam.directory import GROUP, USER, USER_ID_PREFIX, IamAccessKey, IamDirectory, IamIdentity
from objstore.proxy.authz.iam.service import AccessKeyTaken
from objstore.proxy.s3.iam.actions.users import GROUPS_MAX, new_id
from objstore.proxy.s3.iam.call import IDENTITY_NAME, check_limit
from objstore.proxy.s3.iam.caller import LIMITED_KEY_REFUSAL
from objstore.proxy.s3.iam.query import iso_time
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.entries import check_new, group_named, members_of, policy_names, user_named, users_of
from objstore.proxy.s3.minio_admin.messages import AdminRefused, denied, invalid, json_response

_SECRET = re.compile(r"[^\x00-\x1f\x7f\ud800-\udfff]{8,256}")
_STATUSES = {"enabled": False, "on": False, "disabled": True, "off": True}


def checked_key_id(key_id: str) -> str:
    if not is_chosen_id(key_id):
        raise AdminRefused("XMinioAdminInvalidAccessKey", f"An access key must {CHOSEN_ID_RULE}.")
    return key_id


def checked_secret(secret: str) -> str:
    if _SECRET.fullmatch(secret) is None:
        why = "A secret key must have 8 to 256 characters, and no control characters."
        raise AdminRefused("XMinioAdminInvalidSecretKey", why)
    return secret


def is_disabling(status: str) -> bool:
    if status not in _STATUSES:
        raise invalid(f"The status must be one of {', '.join(_STATUSES)}.")
    return _STATUSES[status]


def check_may_issue(call: AdminCall, directory: IamDirectory, user: IamIdentity) -> None:
    """Refuses to set a credential of a user if the caller could gain rights by it that no policy has given."""
    if user is call.own_user(directory) and not call.has_full_key(directory):
        raise denied(LIMITED_KEY_REFUSAL)
    call.caller.check_may_set_keys(user)
    for name in {user.name, user.path[1:] + user.name}:
        if call.identities.is_external(identity := f"{directory.owner}:{name}"):
            raise AdminRefused(
                "XMinioInvalidIAMCredentials",
                f"{identity} is a user of the cluster's configuration or directory. Choose another name, or let the "
                "operator add a key with: objstore user add-key",
                HTTPStatus.FORBIDDEN,
            )


def _status(identity: IamIdentity) -> str:
    return "disabled" if identity.is_disabled else "enabled"


# Users


def _add_user(call: AdminCall) -> Response:
    """Creates a user, or replaces its secret key. Users may replace their own."""
    name = call.parameter("accessKey")
    is_own = name == call.key.id and call.serves_itself(call.directory())
    call.authorize(is_own=is_own)
    if IDENTITY_NAME.fullmatch(checked_key_id(name)) is None:
        raise AdminRefused("XMinioAdminInvalidAccessKey", "A user's name can have at most 64 characters.")
    fields = call.encrypted_fields()
    secret, is_disabled = checked_secret(fields.text("secretKey")), is_disabling(fields.text("status") or "enabled")
    fields.check_all_read()

    def apply(directory: IamDirectory) -> None:
        user, holder = users_of(directory).get(name), directory.holder(name)
        if holder is not None and (holder is not user or holder.keys[name].service is not None):
            raise AccessKeyTaken(name)
        call.authorize(is_own=is_own and call.serves_itself(directory))
        iam_name = directory.iam_name(name)
        if user is None or (holder is None and user.name != iam_name):  # That entry is the built-in user's.
            check_new(USER, directory.users, iam_name)
            user = IamIdentity(name=iam_name, id=new_id(USER_ID_PREFIX), created_s=call.now_s, is_bound=True)
            user.make_standalone()
        check_may_issue(call, directory, user)
        user.keys[name] = IamAccessKey(secret, user.keys[name].created_s if name in user.keys else call.now_s)
        user.is_disabled = is_disabled
        directory.users[user.name.lower()] = user

    call.change(apply)
    return Response(HTTPStatus.OK)


def _user_fields(directory: IamDirectory, user: IamIdentity) -> dict[str, object]:
    groups = sorted(directory.groups[key].name for key in user.groups)
    optional = {"policyName": ",".join(policy_names(user)), "memberOf": groups}
    fields = {"status": _status(user), "updatedAt": iso_time(user.created_s)}
    return fields | {name: value for name, value in optional.items() if value}


def _user_info(call: AdminCall) -> Response:
    name, directory = call.parameter("accessKey"), call.directory()
    call.authorize(is_own=name == call.key.id and call.serves_itself(directory))
    return json_response(_user_fields(directory, user_named(directory, name)))


def _list_users(call: AdminCall) -> Response:
    directory = call.directory()
    return call.encrypted({name: _user_fields(directory, user) for name, user in users_of(directory).items()})


def _other_user(call: AdminCall, directory: IamDirectory) -> IamIdentity:
    user = user_named(directory, call.parameter("accessKey"))
    if user is call.own_user(directory):
        raise invalid("A user cannot remove or disable itself.")
    if not user.is_standalone and call.identities.external_name(f"{directory.owner}:{user.name}") is not None:
        raise invalid(f"{user.name} is a user of the cluster's configuration or directory. Use: objstore user")
    return user


def _set_user_status(call: AdminCall) -> Response:
    is_disabled = is_disabling(call.parameter("status"))
    call.authorize("admin:DisableUser" if is_disabled else "admin:EnableUser")

    def apply(directory: IamDirectory) -> None:
        _other_user(call, directory).is_disabled = is_disabled

    call.change(apply)
    return Response(HTTPStatus.OK)


def _remove_user(call: AdminCall) -> Response:
    """Removes a user with its keys, its service accounts and its memberships."""
    call.change(lambda directory: directory.users.pop(_other_user(call, directory).name.lower()))
    return Response(HTTPStatus.OK)


# Groups


def _update_members(call: AdminCall) -> Response:
    """Adds users to a group, which may be new, or removes them. A removal without users removes an empty group."""
    fields = call.fields(call.body)
    name, members, is_removal = fields.text("group"), fields.texts("members"), fields.get("isRemove", bool, False)
    call.authorize("admin:RemoveUserFromGroup" if is_removal else "admin:AddUserToGroup")
    fields.text("groupStatus")  # As on MinIO, only set-group-status changes the status.
    fields.check_all_read()

    def apply(directory: IamDirectory) -> None:
        users, key = [user_named(directory, each) for each in members], name.lower()
        if not is_removal and (key not in directory.groups or directory.groups[key].name != name):
            check_new(GROUP, directory.groups, name)
            directory.groups[key] = IamIdentity(name=name, id=new_id("AGPA"), created_s=call.now_s)
        group = group_named(directory, name)
        for user in users:
            if is_removal:
                user.groups = [each for each in user.groups if each != key]
            elif key not in user.groups:
                check_limit(user.groups, GROUPS_MAX, "groups for a user")
                user.groups.append(key)
        if is_removal and not users:
            if members_of(directory, group):
                raise AdminRefused("XMinioAdminGroupNotEmpty", f"The group {name} still has users. Remove them first.")
            del directory.groups[key]

    call.change(apply)
    return Response(HTTPStatus.OK)


def _group_info(call: AdminCall) -> Response:
    directory = call.directory()
    group = group_named(directory, call.parameter("group"))
    fields = {"name": group.name, "status": _status(group), "members": members_of(directory, group)}
    return json_response({**fields, "policy": ",".join(policy_names(group)), "updatedAt": iso_time(group.created_s)})


def _list_groups(call: AdminCall) -> Response:
    return json_response(sorted(each.name for each in call.directory().groups.values()))


def _set_group_status(call: AdminCall) -> Response:
    name, is_disabled = call.parameter("group"), is_disabling(call.parameter("status"))
    call.authorize("admin:DisableGroup" if is_disabled else "admin:EnableGroup")

    def apply(directory: IamDirectory) -> None:
        group_named(directory, name).is_disabled = is_disabled

    call.change(apply)
    return Response(HTTPStatus.OK)


ROUTES = {
    ("PUT", "add-user"): AdminRoute("admin:CreateUser", _add_user, authorizes=True),
    ("GET", "user-info"): AdminRoute("admin:GetUser", _user_info, authorizes=True),
    ("GET", "list-users"): AdminRoute("admin:ListUsers", _list_users),
    ("PUT", "set-user-status"): AdminRoute("admin:EnableUser", _set_user_status, authorizes=True),
    ("DELETE", "remove-user"): AdminRoute("admin:DeleteUser", _remove_user),
    ("PUT", "update-group-members"): AdminRoute("admin:AddUserToGroup", _update_members, authorizes=True),
    ("GET", "group"): AdminRoute("admin:GetGroup", _group_info),
    ("GET", "groups"): AdminRoute("admin:ListGroups", _list_groups),
    ("PUT", "set-group-status"): AdminRoute("admin:EnableGroup", _set_group_status, authorizes=True),
}
