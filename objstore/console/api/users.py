"""Handlers for administrators' requests about users and their access keys.

A key or secret is returned only in the response that creates it. The `notes` of a response are messages about nodes
that have not received the change.
"""

import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from objstore.admin.section_file import SectionFile
from objstore.admin.users.iam_users import read_iam_users
from objstore.admin.users.operations import LocalUsers, access_key_to_json, new_key
from objstore.admin.users.user_file import TEMPAUTH, NewUser, UserError, parse_name
from objstore.cluster.strict_json import BadFields, Fields
from objstore.console.api.request import AdminRequest, ConsoleRefused
from objstore.http.status import HTTPStatus
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN
from objstore.proxy.middleware.auth.tempauth.access_keys import cluster_key, default_pair
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs

_NAME_MAX = 512
_GROUPS_MAX = 100
_DISABLED = "disabled."
"""The beginning of a random key that was shown to nobody. A user's line must have a key."""


def has_users(asked: AdminRequest) -> bool:
    """Returns whether the cluster manages its own users, instead of using LDAP or Keystone."""
    return SectionFile.of_filter(asked.directory.proxy_conf, TEMPAUTH, Fs()) is not None


def list_users(asked: AdminRequest) -> Mapping[str, Any]:
    users = _users(asked)
    named = sorted((user.identity, list(user.groups), not user.key.startswith(_DISABLED)) for user in users.all())
    return {
        "users": [{"user": name, "groups": groups, "has_password": has_key} for name, groups, has_key in named],
        "access_keys": [
            {**access_key_to_json(pair), "is_default": pair.is_default, "is_chosen": pair.is_chosen}
            for pair in users.access_keys()
        ],
    }


def list_iam_users(asked: AdminRequest) -> Mapping[str, Any]:
    return {"users": [user._asdict() for user in read_iam_users(asked.directory)]}


def create_user(asked: AdminRequest) -> Mapping[str, Any]:
    fields = asked.fields()
    user = NewUser(*parse_name(fields.text("user", _NAME_MAX)), _key(fields), _groups(fields))
    notes = _users(asked).add(user)
    return {**_credentials(asked, user.account, user.name, user.key), "notes": notes}


def change_groups(asked: AdminRequest) -> Mapping[str, Any]:
    fields = asked.fields()
    groups, expected = _groups(fields), _groups(fields, "if_groups") if "if_groups" in fields else None
    if RESELLER_ADMIN not in groups:
        _check_other(asked)
    return {"notes": _users(asked).change_groups(*parse_name(asked.name), groups, expected=expected)}


def change_key(asked: AdminRequest) -> Mapping[str, Any]:
    key = _key(asked.fields()) if asked.body else new_key()
    notes = _users(asked).change_key(*parse_name(asked.name), key)
    return {**_credentials(asked, *parse_name(asked.name), key), "notes": notes}


def disable_key(asked: AdminRequest) -> Mapping[str, Any]:
    """Replaces a user's key by one that nobody knows, and revokes the access keys that are derived from that."""
    _check_other(asked)
    users, (account, name) = _users(asked), parse_name(asked.name)
    notes = users.change_key(account, name, _DISABLED + new_key())
    for pair in users.access_keys():
        if pair.is_default and pair.identity == f"{account}:{name}":
            notes += users.revoke_access_key(pair.id)
    return {"notes": list(dict.fromkeys(notes))}


def remove(asked: AdminRequest) -> Mapping[str, Any]:
    _check_other(asked)
    return {"notes": _users(asked).remove(*parse_name(asked.name))}


def create_access_key(asked: AdminRequest) -> Mapping[str, Any]:
    fields = asked.fields()
    until_s = fields.number("expires", int(time.time())) if fields.plain().get("expires") is not None else None
    identity = ":".join(parse_name(fields.text("user", _NAME_MAX)))
    try:
        pair, notes = _users(asked).add_access_key(identity, until_s, fields.text("name"))
    except ValueError as error:
        raise BadFields(f"name: {error}") from None
    return {**access_key_to_json(pair), "secret": pair.secret, "notes": notes}


def revoke_access_key(asked: AdminRequest) -> Mapping[str, Any]:
    if asked.access_key and asked.name == asked.access_key:  # The administrator may know no other credential.
        why = f"you are logged in with the access key {asked.name}; give {asked.author} a new password first"
        raise ConsoleRefused(HTTPStatus.CONFLICT, why)
    return {"notes": _users(asked).revoke_access_key(asked.name)}


def push(asked: AdminRequest) -> Mapping[str, Any]:
    return {"notes": _users(asked).push(*parse_name(asked.fields().text("user", _NAME_MAX)))}


def rotate_tokens(asked: AdminRequest) -> Mapping[str, Any]:
    return {"notes": _users(asked).rotate_tokens(drop_old=asked.fields().truth("drop_old"))}


def _users(request: AdminRequest) -> LocalUsers:
    return LocalUsers(request.directory, request.author, keeps_administrator=True)


def _credentials(request: AdminRequest, account: str, name: str, key: str) -> dict[str, str]:
    """Returns a key that has just been set, and the default access key that is derived from it."""
    user = replace(_users(request).find(account, name), key=key)  # Another administrator may already have changed it.
    pair = default_pair(cluster_key(load_cluster(request.directory.etc).secrets), user)
    return {"key": key, "access_key": pair.id, "secret_key": pair.secret}


def _check_other(request: AdminRequest) -> None:
    """Prevents administrators from removing their own administrative rights, which they could not restore."""
    if request.name == request.author:
        raise ConsoleRefused(
            HTTPStatus.CONFLICT, f"you are logged in as {request.name}; ask another administrator to make this change"
        )


def _key(fields: Fields) -> str:
    """Returns the key in the request, or a new random one."""
    return fields.text("key", _NAME_MAX) if "key" in fields else new_key()


def _groups(fields: Fields, name: str = "groups") -> tuple[str, ...]:
    groups = fields.plain().get(name)
    if not isinstance(groups, list) or len(groups) > _GROUPS_MAX or not all(isinstance(each, str) for each in groups):
        raise BadFields(f"{name}: expected a list of at most {_GROUPS_MAX} names")
    if not all(groups):
        raise UserError("a group name must not be empty")
    return tuple(dict.fromkeys(groups))
