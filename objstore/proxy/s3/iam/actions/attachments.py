"""The policies of users, groups and roles: inline policies, attached managed policies and permissions boundaries."""

from collections.abc import Mapping
from functools import partial

from objstore.proxy.authz.iam.directory import GROUP, POLICY, ROLE, USER, IamIdentity
from objstore.proxy.s3.iam.call import IamAction, IamCall, check_limit, encoded, missing, policy_size
from objstore.proxy.s3.iam.query import Fields, QueryRefused

_INLINE_CHARACTERS_MAX = 10_240
"""The limit for all inline policies of one identity. It is AWS's for roles; AWS's for users and groups are lower."""
ATTACHED_MAX = 20


def requested_boundary(call: IamCall) -> str:
    """Returns the optional parameter PermissionsBoundary, or ''. Raises QueryRefused."""
    return call.arn_parameter("PermissionsBoundary") if call.parameters.get("PermissionsBoundary") else ""


def check_policy_exists(call: IamCall, arn: str) -> None:
    if arn and call.directory.policy(arn) is None:
        raise missing(f"The policy {arn[:256]}")


def check_no_policies(kind: str, identity: IamIdentity) -> None:
    """Raises QueryRefused for an identity that cannot be deleted yet."""
    if identity.attached or identity.inline:
        step = "Detach its managed policies" if identity.attached else "Delete its inline policies"
        raise QueryRefused("DeleteConflict", f"The {kind} {identity.name} still has policies. {step} first.")


def _inline_name(call: IamCall, identity: IamIdentity) -> str:
    """Returns the parameter PolicyName, spelled as the identity's policy of that name is."""
    name = call.name(POLICY)
    return next((each for each in identity.inline if each.lower() == name.lower()), name)


def _existing_inline(call: IamCall, identity: IamIdentity) -> str:
    name = _inline_name(call, identity)
    if name not in identity.inline:
        raise missing(f"The inline policy {name} of {identity.name}")
    return name


def _put(kind: str, call: IamCall) -> None:
    identity = call.identity(kind)
    document = call.identity_policy(_INLINE_CHARACTERS_MAX)
    name = _inline_name(call, identity)
    call.check_unchanged(identity.inline.get(name, ""))
    identity.inline[name] = document
    if sum(map(policy_size, identity.inline.values())) > _INLINE_CHARACTERS_MAX:
        why = f"The inline policies of {identity.name} would exceed {_INLINE_CHARACTERS_MAX} characters."
        raise QueryRefused("LimitExceeded", f"{why} Attach a managed policy instead.")


def _get(kind: str, call: IamCall) -> Fields:
    identity = call.identity(kind)
    name = _existing_inline(call, identity)
    document = encoded(identity.inline[name])
    return [(f"{kind.title()}Name", identity.name), ("PolicyName", name), ("PolicyDocument", document)]


def _delete(kind: str, call: IamCall) -> None:
    identity = call.identity(kind)
    del identity.inline[_existing_inline(call, identity)]


def _list(kind: str, call: IamCall) -> Fields:
    return call.page("PolicyNames", {name: name for name in call.identity(kind).inline}, str)


def _attach(kind: str, call: IamCall) -> None:
    arn = call.arn_parameter("PolicyArn")
    identity = call.identity(kind, {"iam:policyarn": (arn,)})
    check_policy_exists(call, arn)
    if arn not in identity.attached:
        check_limit(identity.attached, ATTACHED_MAX, f"managed policies attached to a {kind}")
        identity.attached.append(arn)


def _detach(kind: str, call: IamCall) -> None:
    arn = call.arn_parameter("PolicyArn")
    identity = call.identity(kind, {"iam:policyarn": (arn,)})
    if arn not in identity.attached:
        raise QueryRefused("NoSuchEntity", f"The policy {arn[:256]} is not attached to the {kind} {identity.name}.")
    identity.attached.remove(arn)


def _list_attached(kind: str, call: IamCall) -> Fields:
    attached, prefix = call.identity(kind).attached, call.path_prefix()
    found = {arn: arn for arn in attached if arn.partition(":policy")[2].startswith(prefix)}
    return call.page(
        "AttachedPolicies", found, lambda arn: [("PolicyName", arn.rpartition("/")[2]), ("PolicyArn", call.shown(arn))]
    )


def _put_boundary(kind: str, call: IamCall) -> None:
    arn = call.arn_parameter("PermissionsBoundary")
    identity = call.identity(kind, {"iam:permissionsboundary": (arn,)})
    check_policy_exists(call, arn)
    identity.boundary = arn


def _delete_boundary(kind: str, call: IamCall) -> None:
    call.identity(kind).boundary = ""


_OF_ALL = {
    "Put{}Policy": _put,
    "Get{}Policy": _get,
    "Delete{}Policy": _delete,
    "List{}Policies": _list,
    "Attach{}Policy": _attach,
    "Detach{}Policy": _detach,
    "ListAttached{}Policies": _list_attached,
}
_OF_PRINCIPALS = {"Put{}PermissionsBoundary": _put_boundary, "Delete{}PermissionsBoundary": _delete_boundary}
ACTIONS: Mapping[str, IamAction] = {
    name.format(kind.title()): partial(action, kind)
    for table, kinds in ((_OF_ALL, (USER, GROUP, ROLE)), (_OF_PRINCIPALS, (USER, ROLE)))
    for name, action in table.items()
    for kind in kinds
}
