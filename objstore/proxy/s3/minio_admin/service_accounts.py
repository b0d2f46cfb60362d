"""Service accounts, which are further chosen keys of an IAM user. Each can have a policy and an expiry.

An owner of the account is not an IAM user. Its service accounts belong to a user that stands for it, has the name
OWNER+keys, and has every permission in the account. They therefore never administer the cluster. Because MinIO
has one root user, an owner's listings include the service accounts of the other owners.
"""

import json
import re
from datetime import datetime

from objstore.core.timestamp import LAST_DATE_S
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.iam.aws_policies import AWS_POLICY_ARN
from objstore.proxy.authz.iam.chosen_keys import new_chosen_id
from objstore.proxy.authz.iam.directory import (
    USER,
    USER_ID_PREFIX,
    IamAccessKey,
    IamDirectory,
    IamIdentity,
    IamServiceAccount,
)
from objstore.proxy.authz.iam.service import AccessKeyTaken
from objstore.proxy.s3.iam.actions.users import new_id, new_secret
from objstore.proxy.s3.iam.call import check_limit
from objstore.proxy.s3.iam.query import iso_time
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.entries import check_new, user_named, users_of
from objstore.proxy.s3.minio_admin.messages import AdminFields, AdminRefused, denied, invalid
from objstore.proxy.s3.minio_admin.policies import checked_policy, minio_form
from objstore.proxy.s3.minio_admin.users import check_may_issue, checked_key_id, checked_secret, is_disabling

_OWN_MAX, _GRANTED_MAX = 50, 5000
"""The most service accounts of a user. The first keeps a user without admin actions from filling the directory."""
_POLICY_BYTES_MAX = 4096
_TEXT = re.compile(r"[^\x00-\x1f\x7f\ud800-\udfff]{0,256}")
_OF_OWNERS = [AWS_POLICY_ARN + name for name in ("AdministratorAccess", "consoleAdmin")]
_NEVER = "1970-01-01T00:00:00Z"
"""The end of the year 9999."""


# Parents


def _is_caller(call: AdminCall, directory: IamDirectory, name: str) -> bool:
    own = call.own_user(directory)
    return name in ("", call.key.id, call.caller.user) or (
        own is not None and name == _parent_name(call, directory, own)
    )


def _parent_name(call: AdminCall, directory: IamDirectory, user: IamIdentity) -> str:
    """Returns the name by which the caller knows a user. MinIO's clients know the root user by its access key."""
    if not user.stands_for:
        return directory.minio_name(user)
    return call.key.id if user.stands_for == call.caller.user else user.stands_for


def _parent(call: AdminCall, directory: IamDirectory, name: str) -> IamIdentity | None:
    """Authorizes the action on a user's service accounts. Returns None for an owner who has never had one."""
    is_caller = _is_caller(call, directory, name)
    call.authorize(is_own=is_caller and call.serves_itself(directory))
    if not is_caller:
        return user_named(directory, name)
    if call.caller.is_administrator:
        return next((each for each in directory.users.values() if each.stands_for == call.caller.user), None)
    own = call.own_user(directory)
    if own is None:
        raise invalid("Only IAM users and the account's owners have service accounts. See: objstore user add-key")
    return own


def _new_stand_in(call: AdminCall, directory: IamDirectory) -> IamIdentity:
    name = f"{call.caller.user.partition(':')[2]}+keys"
    check_new(USER, directory.users, name)
    user = IamIdentity(name=name, id=new_id(USER_ID_PREFIX), created_s=call.now_s, attached=list(_OF_OWNERS))
    user.stands_for, user.generation = call.caller.user, call.identities.generation(call.caller.user)
    user.make_standalone()
    directory.users[name.lower()] = user
    return user


def _named(call: AdminCall, directory: IamDirectory, *, may_be_own: bool) -> tuple[IamIdentity, str, IamServiceAccount]:
    """Authorizes the action on the service account in the query, and returns its user, its ID and itself."""
    key_id = call.parameter("accessKey")
    user = directory.holder(key_id)
    is_own = user is not None and user is call.own_user(directory)
    call.authorize(is_own=may_be_own and is_own and call.serves_itself(directory))
    service = None if user is None else user.keys[key_id].service
    if user is None or service is None:
        why = f"The specified service account does not exist: {key_id[:128]!r}."
        raise AdminRefused("XMinioInvalidIAMCredentials", why, HTTPStatus.NOT_FOUND)
    if user.stands_for and not (is_own or call.caller.is_administrator):
        raise denied("Only an owner of the account can manage the service accounts of an owner.")
    return user, key_id, service


# Fields of requests


def _text(fields: AdminFields, name: str) -> str:
    if _TEXT.fullmatch(fields.text(name)) is None:
        raise invalid(f"The field {name} must be one line of at most 256 characters.")
    return fields.text(name)


def _policy(call: AdminCall, fields: AdminFields, name: str) -> str | None:
    """Returns None if the field is absent, and '' for a policy without a version and statements, which means none."""
    if not fields.has(name):
        return None
    content = fields.get(name, dict, {})
    if not any(content.values()):
        return ""
    return checked_policy(call, json.dumps(content, separators=(",", ":")).encode(), _POLICY_BYTES_MAX)


def _expiry(call: AdminCall, text: str) -> int | None:
    """Returns None for the times by which clients say that a key never expires: 1970 and the year 1."""
    try:
        found = datetime.fromisoformat(text or _NEVER)
    except ValueError:
        found = None
    if found is None or found.tzinfo is None or (found := found.replace(microsecond=0)).timestamp() > LAST_DATE_S:
        raise invalid("The expiry must be a time with a zone, such as 2030-01-31T00:00:00Z.")
    if found.timestamp() == 0 or found.year == 1:
        return None
    if found.timestamp() <= call.now_s:
        raise invalid(f"The expiry must be after the server's time, {iso_time(call.now_s)}.")
    return int(found.timestamp())


# Routes


def _add(call: AdminCall) -> Response:
    # The user is named in the encrypted body, so a caller who could add no service account is refused first.
    call.authorize(is_own=call.serves_itself(call.directory()))
    fields = call.encrypted_fields()
    key_id, secret = fields.text("accessKey"), fields.text("secretKey")
    if bool(key_id) != bool(secret):
        raise invalid("Give both an access key and a secret key, or neither.")
    key_id, secret = checked_key_id(key_id or new_chosen_id()), checked_secret(secret or new_secret())
    name, description = _text(fields, "name"), _text(fields, "description") or _text(fields, "comment")
    service = IamServiceAccount(name, description, _policy(call, fields, "policy") or "")
    service.until_s = _expiry(call, fields.text("expiration"))
    target, is_active = fields.text("targetUser"), not is_disabling(fields.text("status") or "on")
    fields.text("comment")
    fields.check_all_read()

    def apply(directory: IamDirectory) -> None:
        user = _parent(call, directory, target) or _new_stand_in(call, directory)
        check_may_issue(call, directory, user)
        if directory.holder(key_id) is not None or key_id in users_of(directory):
            raise AccessKeyTaken(key_id)
        services = [key for key in user.keys.values() if key.service is not None]
        check_limit(services, _GRANTED_MAX if call.verdict() else _OWN_MAX, "service accounts for this user")
        user.keys[key_id] = IamAccessKey(secret, call.now_s, is_active, service)

    call.change(apply)
    return call.encrypted({"credentials": {"accessKey": key_id, "secretKey": secret, "expiration": _until(service)}})


def _update(call: AdminCall) -> Response:
    """Changes a service account. As on MinIO, even its own user needs the action, because this can lift its limits."""
    fields = call.encrypted_fields()
    secret, status, expiry = (fields.text(name) for name in ("newSecretKey", "newStatus", "newExpiration"))
    name, description = _text(fields, "newName"), _text(fields, "newDescription")
    policy = _policy(call, fields, "newPolicy")
    fields.check_all_read()

    def apply(directory: IamDirectory) -> None:
        user, key_id, service = _named(call, directory, may_be_own=False)
        check_may_issue(call, directory, user)
        key = user.keys[key_id]
        key.secret = checked_secret(secret) if secret else key.secret
        key.is_active = not is_disabling(status) if status else key.is_active
        service.name, service.description = name or service.name, description or service.description
        service.policy = service.policy if policy is None else policy
        service.until_s = _expiry(call, expiry) if expiry else service.until_s

    call.change(apply)
    return Response(HTTPStatus.NO_CONTENT)


def _delete(call: AdminCall) -> Response:
    def apply(directory: IamDirectory) -> None:
        user, key_id, _ = _named(call, directory, may_be_own=True)
        del user.keys[key_id]
        if user.stands_for and not user.keys:
            del directory.users[user.name.lower()]

    call.change(apply)
    return Response(HTTPStatus.NO_CONTENT)


def _until(service: IamServiceAccount) -> str:
    return _NEVER if service.until_s is None else iso_time(service.until_s)


def _described(
    call: AdminCall, directory: IamDirectory, user: IamIdentity, key_id: str, service: IamServiceAccount
) -> dict[str, object]:
    return {
        "parentUser": _parent_name(call, directory, user),
        "accountStatus": "on" if user.keys[key_id].is_active else "off",
        "impliedPolicy": not service.policy,
        "accessKey": key_id,
        "name": service.name,
        "description": service.description,
        "expiration": _until(service),
    }


def _listed(call: AdminCall, directory: IamDirectory, user: IamIdentity | None) -> list[dict[str, object]]:
    """user: The result of _parent()."""
    holders = [] if user is None else [user]
    if call.caller.is_administrator and (user is None or user.stands_for):
        holders = [each for each in directory.users.values() if each.stands_for]
    found = {key_id: (each, key.service) for each in holders for key_id, key in each.keys.items() if key.service}
    return [_described(call, directory, holder, key_id, service) for key_id, (holder, service) in sorted(found.items())]


def _implied_policy(directory: IamDirectory, user: IamIdentity) -> dict[str, object]:
    """Returns one policy with the statements of all policies of a user and of its groups."""
    holders = [user, *(group for key in user.groups if not (group := directory.groups[key]).is_disabled)]
    managed = filter(None, map(directory.policy, dict.fromkeys(arn for each in holders for arn in each.attached)))
    texts = [each.versions[each.default].document for each in managed]
    texts += [text for each in holders for text in each.inline.values()]
    return {"Version": "2012-10-17", "Statement": [each for text in texts for each in minio_form(text)["Statement"]]}


def _info(call: AdminCall) -> Response:
    directory = call.directory()
    user, key_id, service = _named(call, directory, may_be_own=True)
    policy = minio_form(service.policy) if service.policy else _implied_policy(directory, user)
    fields = _described(call, directory, user, key_id, service) | {"policy": json.dumps(policy, indent=1)}
    if service.until_s is None:
        del fields["expiration"]
    return call.encrypted(fields | {"userType": "Service Account", "userProvider": "builtin"})


def _list(call: AdminCall) -> Response:
    directory = call.directory()
    user = _parent(call, directory, call.parameter("user", ""))
    return call.encrypted({"accounts": _listed(call, directory, user)})


def _list_by_user(call: AdminCall) -> Response:
    """Lists the service accounts of several users. Temporary credentials are not stored, so none are listed."""
    directory, names = call.directory(), call.parameters("users")
    users = users_of(directory)
    if call.parameter("all", "") == "true":
        if not (call.verdict("admin:ListUsers") and call.verdict()):
            raise denied("Access Denied.")  # After exactly this message, `mc` asks for the caller's own keys.
        call.authorize()
        names = {*users, *([""] if call.caller.is_administrator else [])}
    found = {}
    for name in sorted(names or {""}):
        if name not in users and not _is_caller(call, directory, name):
            call.authorize()
            continue
        user = _parent(call, directory, name)
        keys = _listed(call, directory, user) if call.parameter("listType", "") != "sts-only" else []
        if keys or call.parameter("listType", "") not in ("sts-only", "svcacc-only"):
            found[call.key.id if user is None else _parent_name(call, directory, user)] = {
                "serviceAccounts": keys,
                "stsKeys": [],
            }
    return call.encrypted(found)


_LIST = "admin:ListServiceAccounts"
ROUTES = {
    ("PUT", "add-service-account"): AdminRoute("admin:CreateServiceAccount", _add, authorizes=True),
    ("POST", "update-service-account"): AdminRoute("admin:UpdateServiceAccount", _update),
    ("DELETE", "delete-service-account"): AdminRoute("admin:RemoveServiceAccount", _delete, authorizes=True),
    ("GET", "info-service-account"): AdminRoute(_LIST, _info, authorizes=True),
    ("GET", "info-access-key"): AdminRoute(_LIST, _info, authorizes=True),
    ("GET", "list-service-accounts"): AdminRoute(_LIST, _list, authorizes=True),
    ("GET", "list-access-keys-bulk"): AdminRoute(_LIST, _list_by_user, authorizes=True),
}
