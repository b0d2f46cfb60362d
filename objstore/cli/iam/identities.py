"""The actions of objstore iam for users, groups and roles."""

import argparse
import json
from collections.abc import Mapping
from functools import partial
from typing import Any

from objstore.admin.users.iam_client import IamClient, IamRefused, document_of, text_of
from objstore.cli.iam.action import IamCommand, Outcome, read_document
from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.proxy.authz.iam.directory import EXTERNAL_PATH, GROUP, ROLE, USER


def _named(kind: str, arguments: argparse.Namespace) -> dict[str, str]:
    return {f"{kind.title()}Name": arguments.name}


def _add(kind: str, iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    title, named, has_key = kind.title(), _named(kind, arguments), kind == USER and not arguments.no_key
    more = {"Path": EXTERNAL_PATH} if arguments.external else {}
    if has_key:
        _require_visible_secret(arguments, terminal)
    if kind == ROLE:
        if not arguments.trust:
            raise CommandError("iam role add needs --trust FILE, which states who may assume the role", code=USAGE)
        more["AssumeRolePolicyDocument"] = read_document(arguments.trust, terminal)
    arns = [iam.policy_arn(each) for each in arguments.policy]
    iam.call(f"Create{title}", named | more)
    try:
        for arn in arns:
            iam.call(f"Attach{title}Policy", {**named, "PolicyArn": arn})
        for group in arguments.group:
            iam.call("AddUserToGroup", {**named, "GroupName": group})
        key = _new_key(iam, named) if has_key else {}
    except IamRefused:
        _remove(kind, iam, arguments, terminal)  # The command can then be repeated with the mistake corrected.
        raise
    return _show(kind, iam, arguments, terminal) | key


def _list(kind: str, iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    rows = iam.listed(f"List{kind.title()}s", f"{kind.title()}s")
    return [{"name": text_of(row, f"{kind.title()}Name"), "arn": text_of(row, "Arn")} for row in rows]


def _show(kind: str, iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> dict[str, Any]:
    title, named = kind.title(), _named(kind, arguments)
    entry = iam.call(f"Get{title}", named)
    fields: dict[str, Any] = {"name": text_of(entry, f"{title}Name"), "arn": text_of(entry, "Arn")}
    fields["policies"] = iam.names(f"ListAttached{title}Policies", "AttachedPolicies", "PolicyName", named)
    fields["inline_policies"] = iam.names(f"List{title}Policies", "PolicyNames", ".", named)
    if kind == GROUP:
        return fields | {"users": iam.names("GetGroup", "Users", "UserName", named)}
    fields["boundary"] = text_of(entry, "PermissionsBoundaryArn")
    if kind == ROLE:
        return fields | {"trust": json.loads(document_of(entry, "AssumeRolePolicyDocument"))}
    fields["groups"] = iam.names("ListGroupsForUser", "Groups", "GroupName", named)
    keys = iam.listed("ListAccessKeys", "AccessKeyMetadata", named)
    for status in ("Active", "Inactive"):
        fields[f"{status.lower()}_keys"] = [text_of(k, "AccessKeyId") for k in keys if text_of(k, "Status") == status]
    return fields


def _remove(kind: str, iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    """Removes an identity with all that belongs to it. Its keys go first, because a policy may hold a Deny."""
    title, named = kind.title(), _named(kind, arguments)
    if kind == USER:
        for key_id in iam.names("ListAccessKeys", "AccessKeyMetadata", "AccessKeyId", named):
            iam.call("DeleteAccessKey", {**named, "AccessKeyId": key_id})
        for group in iam.names("ListGroupsForUser", "Groups", "GroupName", named):
            iam.call("RemoveUserFromGroup", {**named, "GroupName": group})
    for user in iam.names("GetGroup", "Users", "UserName", named) if kind == GROUP else ():
        iam.call("RemoveUserFromGroup", {**named, "UserName": user})
    for arn in iam.names(f"ListAttached{title}Policies", "AttachedPolicies", "PolicyArn", named):
        iam.call(f"Detach{title}Policy", {**named, "PolicyArn": arn})
    for name in iam.names(f"List{title}Policies", "PolicyNames", ".", named):
        iam.call(f"Delete{title}Policy", {**named, "PolicyName": name})
    iam.call(f"Delete{title}", named)
    return f"removed the {kind} {arguments.name}"


def _attachment(verb: str, kind: str, iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    iam.call(f"{verb}{kind.title()}Policy", {**_named(kind, arguments), "PolicyArn": iam.policy_arn(arguments.value)})
    return _show(kind, iam, arguments, terminal)


def _membership(action: str, iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    iam.call(action, {"GroupName": arguments.name, "UserName": arguments.value})
    return _show(GROUP, iam, arguments, terminal)


def _set_trust(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    document = read_document(arguments.value, terminal)
    iam.call("UpdateAssumeRolePolicy", {"RoleName": arguments.name, "PolicyDocument": document})
    return _show(ROLE, iam, arguments, terminal)


def _add_key(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    _require_visible_secret(arguments, terminal)
    return _new_key(iam, _named(USER, arguments))


def _new_key(iam: IamClient, named: Mapping[str, str]) -> dict[str, Any]:
    key = iam.call("CreateAccessKey", named)
    return {"access_key": text_of(key, "AccessKeyId"), "secret_key": text_of(key, "SecretAccessKey")}


def _revoke_key(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    iam.call("DeleteAccessKey", {"UserName": arguments.name, "AccessKeyId": arguments.value})
    return f"revoked the access key {arguments.value}"


def _require_visible_secret(arguments: argparse.Namespace, terminal: Terminal) -> None:
    """Raises CommandError if a new secret would not be shown, because it cannot be retrieved later."""
    if not (arguments.secrets or (terminal.shows_secrets and not arguments.json)):
        why = "nothing was changed: the output is not a terminal, so the new secret would not be shown"
        raise CommandError(f"{why}; add --secrets to print it", code=USAGE)


def _of_kind(kind: str, adds: str, *options: str) -> dict[tuple[str, str], IamCommand]:
    return {
        (kind, "add"): IamCommand("NAME", adds, partial(_add, kind), ("policy", *options)),
        (kind, "list"): IamCommand("", f"list the {kind}s", partial(_list, kind)),
        (kind, "show"): IamCommand("NAME", f"show a {kind}", partial(_show, kind)),
        (kind, "remove"): IamCommand("NAME", f"remove a {kind}, with its inline policies", partial(_remove, kind)),
        (kind, "attach"): IamCommand("NAME POLICY", "attach a policy", partial(_attachment, "Attach", kind)),
        (kind, "detach"): IamCommand("NAME POLICY", "detach a policy", partial(_attachment, "Detach", kind)),
    }


COMMANDS: Mapping[tuple[str, str], IamCommand] = {
    **_of_kind(USER, "add a user, and show its S3 key pair", "group", "no_key"),
    (USER, "add-key"): IamCommand("NAME", "create an access key; a user can have two", _add_key),
    (USER, "revoke-key"): IamCommand("NAME KEY_ID", "revoke an access key, with its sessions and tokens", _revoke_key),
    **_of_kind(GROUP, "add a group", "external"),
    (GROUP, "add-user"): IamCommand("NAME USER", "add a user to a group", partial(_membership, "AddUserToGroup")),
    (GROUP, "remove-user"): IamCommand(
        "NAME USER", "remove a user from a group", partial(_membership, "RemoveUserFromGroup")
    ),
    **_of_kind(ROLE, "add a role", "trust"),
    (ROLE, "trust"): IamCommand("NAME FILE", "replace a role's trust policy", _set_trust),
}
