"""Roles. Their sessions are issued in proxy/s3/iam/role_sessions.py."""

from collections.abc import Mapping
from functools import partial

from objstore.core.errors import BadRequest
from objstore.proxy.authz.iam.bindings import PrincipalBinder
from objstore.proxy.authz.iam.directory import ROLE, IamIdentity
from objstore.proxy.authz.iam.sealed_ids import ROLE_PREFIX
from objstore.proxy.authz.policy.identity_policy import read_trust_policy
from objstore.proxy.s3.iam.actions.attachments import check_no_policies, check_policy_exists, requested_boundary
from objstore.proxy.s3.iam.actions.tags import authorize_creation, requested_tags
from objstore.proxy.s3.iam.actions.users import list_identities, new_secret
from objstore.proxy.s3.iam.call import IamAction, IamCall, encoded
from objstore.proxy.s3.iam.query import Fields, QueryRefused

_TRUST_CHARACTERS_MAX = 4096
_SESSION_S, _SESSION_MAX_S = 3600, 43200


def _described(call: IamCall, role: IamIdentity) -> Fields:
    fields = call.described(ROLE, role)
    trust = PrincipalBinder(call.identities, call.directory).shown(role.trust, role.trust_bindings)
    fields += [("AssumeRolePolicyDocument", encoded(trust)), ("MaxSessionDuration", role.session_s_max)]
    return [*fields, ("Description", role.description)] if role.description else fields


def _create(call: IamCall) -> Fields:
    role = IamIdentity(
        name=call.name(ROLE),
        id=call.identities.ids.new(ROLE_PREFIX, call.directory.owner),
        path=call.path(),
        created_s=call.now_s,
        description=call.description(),
        tags=requested_tags(call),
        boundary=requested_boundary(call),
        session_s_max=call.parameters.number("MaxSessionDuration", _SESSION_S, _SESSION_MAX_S, _SESSION_S),
        secret=new_secret(),
        is_bound=True,
    )
    authorize_creation(call, ROLE, role, {"iam:permissionsboundary": (role.boundary,)} if role.boundary else {})
    _set_trust(call, role, "AssumeRolePolicyDocument")
    check_policy_exists(call, role.boundary)
    call.check_new(ROLE, call.directory.roles, role.name)
    if role.path == "/" and not call.caller.is_administrator:
        # AssumeRole would find this role in place of the implicit role that has the user's name (s3/operations/sts.py).
        if (user := call.identities.external_name(f"{call.directory.owner}:{role.name}")) is not None:
            why = f"{user} has an implicit role of this name. Choose another name or a path."
            raise QueryRefused("EntityAlreadyExists", why)
    call.directory.roles[role.name.lower()] = role
    return [("Role", _described(call, role))]


def _get(call: IamCall) -> Fields:
    return [("Role", _described(call, call.identity(ROLE)))]


def _list(call: IamCall) -> Fields:
    return call.page("Roles", list_identities(ROLE, call), partial(_described, call))


def _update(call: IamCall) -> Fields:
    role = call.identity(ROLE)
    role.description = call.description(role.description)
    role.session_s_max = call.parameters.number("MaxSessionDuration", _SESSION_S, _SESSION_MAX_S, role.session_s_max)
    return []


def _update_description(call: IamCall) -> Fields:
    role = call.identity(ROLE)
    role.description = call.description()
    return [("Role", _described(call, role))]


def _update_trust(call: IamCall) -> None:
    role = call.identity(ROLE)
    call.check_unchanged(role.trust)
    _set_trust(call, role, "PolicyDocument")


def _set_trust(call: IamCall, role: IamIdentity, parameter: str) -> None:
    text = call.document(parameter, read_trust_policy, _TRUST_CHARACTERS_MAX)
    try:
        role.set_trust(text, PrincipalBinder(call.identities, call.directory).bindings(text))
    except BadRequest as error:
        raise QueryRefused("MalformedPolicyDocument", error.reason) from None


def _delete(call: IamCall) -> None:
    role = call.identity(ROLE)
    check_no_policies(ROLE, role)
    del call.directory.roles[role.name.lower()]


def _no_instance_profiles(call: IamCall) -> Fields:
    """Tools list these before they delete a role."""
    call.identity(ROLE)
    return call.page("InstanceProfiles", {}, str)


ACTIONS: Mapping[str, IamAction] = {
    "CreateRole": _create,
    "GetRole": _get,
    "ListRoles": _list,
    "UpdateRole": _update,
    "UpdateRoleDescription": _update_description,
    "UpdateAssumeRolePolicy": _update_trust,
    "DeleteRole": _delete,
    "ListInstanceProfilesForRole": _no_instance_profiles,
}
