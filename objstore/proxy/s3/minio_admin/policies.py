"""Policies, which are IAM's managed policies, and their attachment to users and groups."""

import json
from functools import partial
from typing import Any

from objstore.core.errors import BadRequest
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.iam.aws_policies import AWS_POLICY_ARN, MINIO_POLICIES
from objstore.proxy.authz.iam.directory import (
    AWS_MANAGED,
    POLICY,
    IamDirectory,
    IamIdentity,
    IamPolicyVersion,
    ManagedPolicy,
)
from objstore.proxy.authz.policy.document import POLICY_BYTES_MAX
from objstore.proxy.authz.policy.identity_policy import check_syntax, read_identity_policy
from objstore.proxy.authz.policy.minio_policies import identity_policy, with_supplements, without_supplements
from objstore.proxy.authz.policy.minio_syntax import in_aws_syntax
from objstore.proxy.s3.iam.actions.attachments import ATTACHED_MAX
from objstore.proxy.s3.iam.actions.users import new_id
from objstore.proxy.s3.iam.call import check_limit
from objstore.proxy.s3.iam.openid import provider_name
from objstore.proxy.s3.iam.query import iso_time
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.entries import check_new, group_named, missing, policy_names, user_named, users_of
from objstore.proxy.s3.minio_admin.messages import AdminRefused, invalid, json_response
from objstore.proxy.s3.protocol.storage_classes import with_policy


def checked_policy(call: AdminCall, data: bytes, bytes_max: int) -> str:
    """Returns the text of a valid identity policy with the effect that it has on MinIO. Raises AdminRefused."""
    if len(data) > bytes_max:
        raise AdminRefused("XMinioMalformedIAMPolicy", f"The policy exceeds the limit of {bytes_max} bytes.")
    try:
        text = in_aws_syntax(data.decode().removeprefix("\ufeff"))
        providers = {provider_name(each).lower() for each in call.settings.openid_issuers}
        check_syntax(text, call.caller.owner)
        content = json.loads(text)
        effective, classes = json.dumps(identity_policy(content)), with_policy(call.environ)
        read_identity_policy(effective, call.caller.owner, providers, classes, is_for_minio=True)
    except UnicodeDecodeError:
        raise AdminRefused("XMinioMalformedIAMPolicy", "The policy is not valid UTF-8.") from None
    except BadRequest as error:
        raise AdminRefused("XMinioMalformedIAMPolicy", error.reason) from None
    stored = with_supplements(content)
    return text if stored == content else json.dumps(stored, separators=(",", ":"))


def document_of(policy: ManagedPolicy) -> dict[str, object]:
    return minio_form(policy.versions[policy.default].document)


def minio_form(text: str) -> dict[str, Any]:
    """Returns a policy with lists for its statements, actions and resources, as MinIO does and its clients expect."""
    content = json.loads(text)
    given = content["Statement"]
    statements = without_supplements(given if isinstance(given, list) else [given])
    for statement in statements:
        for name in ("Action", "NotAction", "Resource", "NotResource"):
            if isinstance(statement.get(name), str):
                statement[name] = [statement[name]]
    return {**content, "Statement": statements}


def _arn_named(directory: IamDirectory, name: str) -> str:
    """Returns the ARN of the account's own policy with this name, or else that of the built-in one."""
    own = directory.policies.get(name.lower())
    if own is not None and own.name == name:
        return directory.arn_of(POLICY, own)
    if AWS_POLICY_ARN + name not in AWS_MANAGED:
        raise missing("Policy", name)
    return AWS_POLICY_ARN + name


# Policies


def _add(call: AdminCall) -> Response:
    """Creates or replaces a policy. One with the name of a built-in policy of MinIO takes over its attachments."""
    name, text = call.parameter("name"), checked_policy(call, call.body, POLICY_BYTES_MAX)

    def apply(directory: IamDirectory) -> None:
        policy = directory.policies.get(name.lower())
        if policy is None or policy.name != name:
            check_new(POLICY, directory.policies, name)
            policy = ManagedPolicy(name=name, id=new_id("ANPA"), created_s=call.now_s, versions={}, version_count=0)
            directory.policies[name.lower()] = policy
            built_in, own = AWS_POLICY_ARN + name, directory.arn_of(POLICY, policy)
            for _, identity in directory.all_identities() if name in MINIO_POLICIES else ():
                identity.attached = [own if arn == built_in else arn for arn in identity.attached]
        elif policy.versions[policy.default].document == text:
            return
        policy.versions.pop(policy.default, None)
        policy.version_count += 1
        policy.default = f"v{policy.version_count}"
        policy.versions[policy.default] = IamPolicyVersion(text, call.now_s)

    call.change(apply)
    return Response(HTTPStatus.OK)


def _info(call: AdminCall) -> Response:
    directory = call.directory()
    policy = directory.policy(_arn_named(directory, call.parameter("name")))
    assert policy is not None
    if call.query.values.get("v") != "2":
        return json_response(document_of(policy))
    times = {"CreateDate": policy.created_s, "UpdateDate": policy.versions[policy.default].created_s}
    fields = {"PolicyName": policy.name, "Policy": document_of(policy)}
    return json_response(fields | {name: iso_time(seconds) for name, seconds in times.items()})


def _list(call: AdminCall) -> Response:
    """Lists the account's policies and MinIO's built-in ones. Those of AWS appear while they are attached."""
    directory = call.directory()
    attached = {arn for each in (*users_of(directory).values(), *directory.groups.values()) for arn in each.attached}
    built_in = (each for arn, each in AWS_MANAGED.items() if each.name in MINIO_POLICIES or arn in attached)
    return json_response({each.name: document_of(each) for each in (*built_in, *directory.policies.values())})


def _remove(call: AdminCall) -> Response:
    name = call.parameter("name")

    def apply(directory: IamDirectory) -> None:
        policy = directory.policies.get(name.lower())
        if policy is None or policy.name != name:
            if AWS_POLICY_ARN + name in AWS_MANAGED:
                raise invalid(f"The policy {name} is built in, and cannot be removed.")
            return
        arn = directory.arn_of(POLICY, policy)
        for kind, each in directory.all_identities():
            if arn in (*each.attached, each.boundary):
                raise AdminRefused("XMinioIAMPolicyInUse", f"The {kind} {each.name} has the policy. Detach it first.")
        del directory.policies[name.lower()]

    call.change(apply)
    return Response(HTTPStatus.OK)


# Attachments


def _attach(identity: IamIdentity, arns: list[str]) -> None:
    for arn in arns:
        check_limit(identity.attached, ATTACHED_MAX, "policies attached to a user or a group")
        identity.attached.append(arn)


def _change_attachments(is_attaching: bool, call: AdminCall) -> Response:
    fields = call.encrypted_fields()
    names, user, group = list(dict.fromkeys(fields.texts("policies"))), fields.text("user"), fields.text("group")
    fields.check_all_read()
    if not names or bool(user) == bool(group):
        raise invalid("The request must have policies, and either a user or a group.")

    def apply(directory: IamDirectory) -> list[str]:
        identity = user_named(directory, user) if user else group_named(directory, group)
        arns, present = {name: _arn_named(directory, name) for name in names}, policy_names(identity)
        changed = [name for name in names if (name in present) != is_attaching]
        if not changed:
            raise AdminRefused("XMinioAdminPolicyChangeAlreadyApplied", "The policy change is already in effect.")
        if is_attaching:
            _attach(identity, [arns[name] for name in changed])
        else:
            identity.attached = [arn for arn in identity.attached if arn.rpartition("/")[2] not in changed]
        return changed

    field = "policiesAttached" if is_attaching else "policiesDetached"
    return call.encrypted({field: call.change(apply), "updatedAt": iso_time(call.now_s)})


def _set_attachments(call: AdminCall) -> Response:
    """Replaces the policies of a user or a group. An empty policyName detaches all of them."""
    holder, is_group = call.parameter("userOrGroup"), call.parameter("isGroup") == "true"
    names = dict.fromkeys(filter(None, map(str.strip, call.parameter("policyName").split(","))))

    def apply(directory: IamDirectory) -> None:
        identity = group_named(directory, holder) if is_group else user_named(directory, holder)
        identity.attached = []
        _attach(identity, [_arn_named(directory, name) for name in names])

    call.change(apply)
    return Response(HTTPStatus.OK)


def _entities(call: AdminCall) -> Response:
    """Lists the attachments of the given users, groups and policies, or without any those of all policies."""
    directory = call.directory()
    user_names, group_names, names = (call.parameters(name) for name in ("user", "group", "policy"))
    users, groups = users_of(directory), {each.name: each for each in directory.groups.values()}

    def of_groups(wanted: set[str]) -> list[dict[str, object]]:
        found = (groups[name] for name in sorted(wanted & groups.keys()))
        return [{"group": each.name, "policies": policy_names(each)} for each in found if each.attached]

    of_users = []
    for name in sorted(user_names & users.keys()):
        user = users[name]
        inherited = of_groups({directory.groups[key].name for key in user.groups})
        if user.attached or inherited:
            of_users.append({"user": name, "policies": policy_names(user), "memberOfMappings": inherited})
    holders: dict[str, dict[str, list[str]]] = {}
    for field, table in (("users", users), ("groups", groups)):
        for holder, identity in sorted(table.items()):
            for name in policy_names(identity):
                if name in names or not (names or user_names or group_names):
                    holders.setdefault(name, {"users": [], "groups": []})[field].append(holder)
    of_policies = [{"policy": name, **holders[name]} for name in sorted(holders)]
    mappings = {"userMappings": of_users, "groupMappings": of_groups(group_names), "policyMappings": of_policies}
    return call.encrypted({"timestamp": iso_time(call.now_s), **mappings})


_ASSOCIATE = "admin:UpdatePolicyAssociation"
ROUTES = {
    ("PUT", "add-canned-policy"): AdminRoute("admin:CreatePolicy", _add),
    ("GET", "info-canned-policy"): AdminRoute("admin:GetPolicy", _info),
    ("GET", "list-canned-policies"): AdminRoute("admin:ListUserPolicies", _list),
    ("DELETE", "remove-canned-policy"): AdminRoute("admin:DeletePolicy", _remove),
    ("POST", "idp/builtin/policy/attach"): AdminRoute(_ASSOCIATE, partial(_change_attachments, True)),
    ("POST", "idp/builtin/policy/detach"): AdminRoute(_ASSOCIATE, partial(_change_attachments, False)),
    ("PUT", "set-user-or-group-policy"): AdminRoute("admin:AttachUserOrGroupPolicy", _set_attachments),
    ("GET", "idp/builtin/policy-entities"): AdminRoute("admin:ListUserPolicies", _entities),
}
