"""Managed policies and their versions."""

from collections import Counter
from collections.abc import Mapping

from objstore.proxy.authz.iam.directory import AWS_MANAGED, GROUP, POLICY, ROLE, USER, IamPolicyVersion, ManagedPolicy
from objstore.proxy.s3.iam.actions.tags import authorize_creation, requested_tags
from objstore.proxy.s3.iam.actions.users import new_id
from objstore.proxy.s3.iam.call import IamAction, IamCall, check_limit, encoded, missing, tag_fields
from objstore.proxy.s3.iam.query import Fields, QueryRefused, iso_time, members

_CHARACTERS_MAX = 6144
_VERSIONS_MAX = 5
_AS_POLICY, _AS_BOUNDARY = "PermissionsPolicy", "PermissionsBoundary"


class _Usage:
    """The number of identities that have each policy attached, and that have it as their boundary, by ARN."""

    def __init__(self, call: IamCall) -> None:
        identities = [each for _, each in call.directory.all_identities()]
        self.attached = Counter(arn for each in identities for arn in each.attached)
        self.boundaries = Counter(each.boundary for each in identities)

    def count(self, arn: str, kind: str = "") -> int:
        return self.attached[arn] * (kind != _AS_BOUNDARY) + self.boundaries[arn] * (kind != _AS_POLICY)


def _described(call: IamCall, arn: str, policy: ManagedPolicy, usage: _Usage) -> Fields:
    updated_s = max(each.created_s for each in policy.versions.values())
    fields: Fields = [("PolicyName", policy.name), ("PolicyId", policy.id), ("Arn", call.shown(arn))]
    fields += [("Path", policy.path), ("DefaultVersionId", policy.default), ("IsAttachable", True)]
    fields += [("AttachmentCount", usage.attached[arn]), ("PermissionsBoundaryUsageCount", usage.boundaries[arn])]
    fields += [("CreateDate", iso_time(policy.created_s)), ("UpdateDate", iso_time(updated_s))]
    fields += [] if call.is_listing else tag_fields(policy)
    return [*fields, ("Description", policy.description)] if policy.description else fields


def _version_fields(policy: ManagedPolicy, name: str) -> Fields:
    created = iso_time(policy.versions[name].created_s)
    return [("VersionId", name), ("IsDefaultVersion", name == policy.default), ("CreateDate", created)]


def _own_policy(call: IamCall) -> ManagedPolicy:
    policy = call.policy()
    if call.arn_parameter("PolicyArn") in AWS_MANAGED:
        raise QueryRefused("AccessDenied", "An AWS-managed policy cannot be changed.")
    return policy


def _named_version(call: IamCall, policy: ManagedPolicy) -> str:
    name = call.parameters.required("VersionId")
    if name not in policy.versions:
        raise missing(f"The version {name[:16]} of the policy {policy.name}")
    return name


def _new_version(call: IamCall) -> IamPolicyVersion:
    return IamPolicyVersion(call.identity_policy(_CHARACTERS_MAX), call.now_s)


def _usage_filter(call: IamCall) -> str:
    return call.parameters.choice("PolicyUsageFilter", (_AS_POLICY, _AS_BOUNDARY), "")


def _create(call: IamCall) -> Fields:
    policy = ManagedPolicy(
        name=call.name(POLICY),
        id=new_id("ANPA"),
        path=call.path(),
        created_s=call.now_s,
        description=call.description(),
        tags=requested_tags(call),
        versions={},
    )
    authorize_creation(call, POLICY, policy)
    policy.versions[policy.default] = _new_version(call)
    call.check_new(POLICY, call.directory.policies, policy.name)
    call.directory.policies[policy.name.lower()] = policy
    return [("Policy", _described(call, call.directory.arn_of(POLICY, policy), policy, _Usage(call)))]


def _get(call: IamCall) -> Fields:
    return [("Policy", _described(call, call.arn_parameter("PolicyArn"), call.policy(), _Usage(call)))]


def _list(call: IamCall) -> Fields:
    call.authorize(call.directory.arn(POLICY, ""))
    scope, prefix = call.parameters.choice("Scope", ("All", "AWS", "Local"), "All"), call.path_prefix()
    usage, kind, only_attached = _Usage(call), _usage_filter(call), call.parameters.boolean("OnlyAttached")
    own = {call.directory.arn_of(POLICY, each): each for each in call.directory.policies.values()}
    found = {
        arn: (arn, each)
        for arn, each in (({} if scope == "AWS" else own) | ({} if scope == "Local" else AWS_MANAGED)).items()
        if each.path.startswith(prefix) and (usage.count(arn, kind) or not (kind or only_attached))
    }
    return call.page("Policies", found, lambda pair: _described(call, *pair, usage))


def _delete(call: IamCall) -> None:
    policy = _own_policy(call)
    if _Usage(call).count(call.arn_parameter("PolicyArn")):
        raise QueryRefused("DeleteConflict", f"The policy {policy.name} is in use. Detach it first.")
    if len(policy.versions) > 1:
        why = f"The policy {policy.name} has several versions. Delete all but the default version first."
        raise QueryRefused("DeleteConflict", why)
    del call.directory.policies[policy.name.lower()]


def _create_version(call: IamCall) -> Fields:
    policy = _own_policy(call)
    call.check_unchanged(policy.versions[policy.default].document)
    check_limit(policy.versions, _VERSIONS_MAX, "versions of a policy")
    policy.version_count += 1
    name = f"v{policy.version_count}"
    policy.versions[name] = _new_version(call)
    if call.parameters.boolean("SetAsDefault"):
        policy.default = name
    return [("PolicyVersion", _version_fields(policy, name))]


def _get_version(call: IamCall) -> Fields:
    policy = call.policy()
    name = _named_version(call, policy)
    return [("PolicyVersion", [("Document", encoded(policy.versions[name].document)), *_version_fields(policy, name)])]


def _list_versions(call: IamCall) -> Fields:
    policy = call.policy()
    newest_first = {f"{10**9 - int(name[1:])}": name for name in policy.versions}
    return call.page("Versions", newest_first, lambda name: _version_fields(policy, name))


def _delete_version(call: IamCall) -> None:
    policy = _own_policy(call)
    name = _named_version(call, policy)
    if name == policy.default:
        raise QueryRefused("DeleteConflict", "The default version cannot be deleted. Make another the default first.")
    del policy.versions[name]


def _set_default(call: IamCall) -> None:
    policy = _own_policy(call)
    policy.default = _named_version(call, policy)


def _list_entities(call: IamCall) -> Fields:
    call.policy()
    arn, prefix, usage = call.arn_parameter("PolicyArn"), call.path_prefix(), _usage_filter(call)
    wanted = call.parameters.choice("EntityFilter", ("User", "Group", "Role"), "").lower()
    found = {
        f"{kind}/{each.name}": [pair for pair in call.described(kind, each) if pair[0].endswith(("Name", "Id"))]
        for kind, each in call.directory.all_identities()
        if wanted in ("", kind) and each.path.startswith(prefix)
        if (arn in each.attached and usage != _AS_BOUNDARY) or (arn == each.boundary and usage != _AS_POLICY)
    }
    keys, rest = call.page_keys(found)
    lists: Fields = [
        (f"Policy{kind.title()}s", members(found[key] for key in keys if key.startswith(kind)))
        for kind in (GROUP, USER, ROLE)
    ]
    return lists + rest


ACTIONS: Mapping[str, IamAction] = {
    "CreatePolicy": _create,
    "GetPolicy": _get,
    "ListPolicies": _list,
    "DeletePolicy": _delete,
    "CreatePolicyVersion": _create_version,
    "GetPolicyVersion": _get_version,
    "ListPolicyVersions": _list_versions,
    "DeletePolicyVersion": _delete_version,
    "SetDefaultPolicyVersion": _set_default,
    "ListEntitiesForPolicy": _list_entities,
}
