"""The IAM directory of one account: its users, groups, roles, managed policies and OpenID Connect providers.

A directory is stored as one JSON document, so every change is atomic, and no reference in it can dangle. The IAM API
(proxy/s3/iam/) changes a private copy. A directory in a proxy's cache is never changed. The module is pure.

Names are unique without regard to case, and each table has the lower-case name as its key.
"""

import base64
import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from objstore.proxy.authz.built_in_users import BUILT_IN_USERS
from objstore.proxy.authz.iam.aws_policies import AWS_POLICIES, AWS_POLICY_ARN
from objstore.proxy.authz.iam.chosen_keys import is_chosen_id
from objstore.proxy.authz.iam.principal import ExternalUser, IamPrincipal
from objstore.proxy.authz.namesakes import ID_MARK, counted_generation, generation_in
from objstore.proxy.authz.policy.bindings import bound
from objstore.proxy.authz.policy.condition_keys import PRINCIPAL_TAG
from objstore.proxy.authz.policy.document import ROLE_MARK, UNREADABLE, AccessPolicy
from objstore.proxy.authz.policy.identity_policy import stored_identity_policy, stored_trust_policy

USER, GROUP, ROLE, POLICY, PROVIDER = "user", "group", "role", "policy", "oidc-provider"
"""The kinds of entries, as ARNs spell them."""
EXTERNAL_PATH = "/external/"
"""The path of a group whose members include all external users who have a group or a Keystone role of its name."""
USER_ID_PREFIX = "AIDA"
_STANDALONE = "standalone"
_MINIO_SUFFIX = "+minio"
_FORMAT = 1
_AWS_POLICIES_CREATED_S = 1423248000


@dataclass(slots=True, kw_only=True)
class IamEntry:
    """What all kinds of entries have. Times are in seconds since 1970."""

    name: str
    id: str = ""
    path: str = "/"
    created_s: int
    description: str = ""
    tags: dict[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class IamServiceAccount:
    """What distinguishes a service account from its user's other keys.

    policy: The policy that narrows the user's permissions, or ''.
    until_s: The time at which the key expires, or None.
    """

    name: str = ""
    description: str = ""
    policy: str = ""
    until_s: int | None = None


@dataclass(slots=True)
class IamAccessKey:
    secret: str = field(repr=False)
    created_s: int
    is_active: bool = True
    service: IamServiceAccount | None = None

    @property
    def is_limited(self) -> bool:
        """Whether the key has a policy or an expiry."""
        return self.service is not None and (bool(self.service.policy) or self.service.until_s is not None)


@dataclass(slots=True, kw_only=True)
class IamIdentity(IamEntry):
    """A user, a group or a role.

    inline: The documents of its inline policies, by name.
    attached, boundary: The ARNs of managed policies.
    groups, keys: A user's groups by lower-case name, and the user's access keys by ID.
    trust, session_s_max: A role's trust policy and the longest duration of its sessions.
    secret: The secret from which a role's sessions are derived. It is never shown.
    is_disabled: Whether a user's keys are refused, or a group's policies are suspended.
    stands_for: For the user that holds the service accounts of an owner of the account, that owner's name.
    is_bound: Whether grants know a user or a role only by its ID. Earlier releases also stored its name in them.
    generation: The generation of the external user to whom a user's policies apply, or of `stands_for`
    (proxy/authz/namesakes.py).

    The properties below use fields that their kind of identity has no other use for. `is_disabled`, `stands_for` and
    each key's `service` are stored in `secret`.
    """

    inline: dict[str, str] = field(default_factory=dict)
    attached: list[str] = field(default_factory=list)
    boundary: str = ""
    groups: list[str] = field(default_factory=list)
    keys: dict[str, IamAccessKey] = field(default_factory=dict)
    trust: str = ""
    session_s_max: int = 0
    secret: str = field(default="", repr=False)
    is_disabled: bool = False
    stands_for: str = ""
    is_bound: bool = False
    generation: int = 0

    @property
    def is_standalone(self) -> bool:
        """Whether a user's policies do not apply to an external user of the same name."""
        return self.trust == _STANDALONE

    def make_standalone(self) -> None:
        self.trust = _STANDALONE

    @property
    def trust_bindings(self) -> str:
        """The IDs of the principals in a role's trust policy (proxy/authz/policy/bindings.py)."""
        return "".join(self.groups)

    def set_trust(self, text: str, bindings: str) -> None:
        self.trust, self.groups = text, [bindings]


@dataclass(slots=True)
class IamPolicyVersion:
    document: str
    created_s: int


@dataclass(slots=True, kw_only=True)
class ManagedPolicy(IamEntry):
    """A policy with versions, whose IDs are v1, v2 and so on. version_count includes those that were deleted."""

    versions: dict[str, IamPolicyVersion]
    default: str = "v1"
    version_count: int = 1


@dataclass(slots=True, kw_only=True)
class IamProvider(IamEntry):
    """An OpenID Connect provider. Its name is its issuer's URL without the scheme."""

    client_ids: list[str]
    thumbprints: list[str]


AWS_MANAGED = {
    AWS_POLICY_ARN + name: ManagedPolicy(
        name=name,
        id=f"ANPA{name.upper():X<17}",
        created_s=_AWS_POLICIES_CREATED_S,
        versions={"v1": IamPolicyVersion(document, _AWS_POLICIES_CREATED_S)},
    )
    for name, document in AWS_POLICIES.items()
}
"""The AWS-managed policies, by ARN."""


@dataclass(slots=True)
class IamDirectory:
    """account: The storage account, such as AUTH_test.
    owner: The name of that account in ARNs.
    changes: The random IDs of the latest changes, by which a writer recognizes that its own was stored.
    retired: The former names of users that were not bound. ACLs may still have grants to them.
    """

    account: str
    owner: str
    users: dict[str, IamIdentity] = field(default_factory=dict)
    groups: dict[str, IamIdentity] = field(default_factory=dict)
    roles: dict[str, IamIdentity] = field(default_factory=dict)
    policies: dict[str, ManagedPolicy] = field(default_factory=dict)
    providers: dict[str, IamProvider] = field(default_factory=dict)
    changes: list[str] = field(default_factory=list)
    retired: list[str] = field(default_factory=list)

    def identities(self, kind: str) -> dict[str, IamIdentity]:
        return {USER: self.users, GROUP: self.groups, ROLE: self.roles}[kind]

    def all_identities(self) -> Iterator[tuple[str, IamIdentity]]:
        return ((kind, each) for kind in (USER, GROUP, ROLE) for each in self.identities(kind).values())

    def chosen_ids(self) -> set[str]:
        return {key_id for user in self.users.values() for key_id in user.keys if is_chosen_id(key_id)}

    def holder(self, key_id: str) -> IamIdentity | None:
        """Returns the user who has an access key."""
        return next((user for user in self.users.values() if key_id in user.keys), None)

    def iam_name(self, minio_name: str) -> str:
        """Returns the name for a new user of MinIO's admin API, where names such as `admin` are free.

        ACLs, limits and logs know a user by name, so the new user must not share that of a built-in one.
        """
        return minio_name + _MINIO_SUFFIX if f"{self.owner}:{minio_name}" in BUILT_IN_USERS else minio_name

    def minio_name(self, user: IamIdentity) -> str:
        """Returns a user's name in MinIO's admin API and in aws:username. It reverses iam_name()."""
        name = user.name.removesuffix(_MINIO_SUFFIX)
        has_key = name in user.keys and user.keys[name].service is None
        return name if has_key and self.iam_name(name) == user.name else user.name

    def arn(self, kind: str, name: str, path: str = "/") -> str:
        return f"arn:aws:iam::{self.owner}:{kind}{path}{name}"

    def arn_of(self, kind: str, entry: IamEntry) -> str:
        return self.arn(kind, entry.name, entry.path)

    def id_name(self, identity: IamIdentity) -> str:
        """Returns the name that a user or a role keeps when it is renamed."""
        return f"{self.owner}:{ID_MARK}{identity.id}"

    def identity_named(self, name: str) -> IamIdentity | None:
        """Returns the user or the role that an ACL means by account:name, account:path/name or account::role/name."""
        own = name.partition(":")[2]
        table, mark = (self.roles, ROLE_MARK) if own.startswith(ROLE_MARK) else (self.users, "")
        found = table.get(own.rpartition("/")[2].lower())
        return found if found is not None and own in (mark + found.name, found.path[1:] + found.name) else None

    def name_with_id(self, id_name: str) -> str | None:
        """Reverses id_name() to the plain name, or returns None if the user or the role has been deleted."""
        for table, mark in ((self.users, ""), (self.roles, ROLE_MARK)):
            for each in table.values():
                if self.id_name(each) == id_name:
                    return f"{self.owner}:{mark}{each.name}"
        return None

    def unbound_names(self) -> set[str]:
        """Returns the names of the users to whom grants by name apply."""
        return {user.name for user in self.users.values() if user.is_standalone and not user.is_bound}

    def without_outdated(self, generation: Callable[[str], int]) -> IamDirectory:
        """Returns the directory without the users that held the policies or the service accounts of a removed user.

        generation: Returns the present generation of account:user.
        """
        users = {
            key: user
            for key, user in self.users.items()
            if (user.is_standalone and not user.stands_for)
            or user.generation >= generation(user.stands_for or f"{self.owner}:{user.name}")
        }
        return replace(self, users=users)

    def policy(self, arn: str) -> ManagedPolicy | None:
        """Returns the account's own or the AWS-managed policy with this ARN."""
        found = self.policies.get(arn.rpartition("/")[2].lower())
        return found if found is not None and self.arn_of(POLICY, found) == arn else AWS_MANAGED.get(arn)

    def trust_policy(self, role: IamIdentity) -> AccessPolicy:
        return bound(stored_trust_policy(role.trust, self.owner), role.trust, role.trust_bindings)

    def trust_digest(self, role: IamIdentity) -> str:
        """Returns a value that changes with a role's trust policy, and with the providers that the policy names."""
        # Parsing removes the white space and the escapes, which do not change the policy's meaning.
        trust = json.dumps(json.loads(role.trust), sort_keys=True)
        named = {key: sorted(each.client_ids) for key, each in self.providers.items() if key in trust.lower()}
        return hashlib.sha256(json.dumps([trust, named], sort_keys=True).encode()).hexdigest()[:24]

    # Principals

    def user_principal(self, user: IamIdentity) -> IamPrincipal:
        """Returns the principal of a request that is signed with one of the user's IAM access keys."""
        with_path = [] if user.is_bound else [f"{self.owner}:{user.path[1:]}{user.name}"]
        names = (self.owner, f"{self.owner}:{user.name}", *with_path, self.id_name(user))
        arn = self.arn_of(USER, user)
        values = {"aws:principalarn": (arn,), "aws:username": (self.minio_name(user),), **_tag_values(user)}
        policy = self._policy_of([(USER, user), *((GROUP, self.groups[name]) for name in user.groups)])
        principal = IamPrincipal(self.account, names, arn, policy, self._boundary_of(user), values, is_external=False)
        counts_as = user.stands_for and counted_generation(user.stands_for, user.generation)
        return replace(principal, stands_for=user.stands_for, is_bound=user.is_bound, counts_as=counts_as)

    def key_principal(self, user: IamIdentity, key_id: str) -> IamPrincipal:
        """Like user_principal(), with the key's ID, and its policy if it is a service account."""
        principal, service = replace(self.user_principal(user), key_id=key_id), user.keys[key_id].service
        if service is None or not service.policy:
            return principal
        label = f"the policy of the access key {key_id}"
        return replace(principal, key_policy=stored_identity_policy(service.policy, self.owner, label))

    def role_principal(self, role: IamIdentity) -> IamPrincipal:
        names = (self.owner, f"{self.owner}:{ROLE_MARK}{role.name}", self.id_name(role))
        arn = self.arn_of(ROLE, role)
        values = {"aws:principalarn": (arn,), "aws:principaltype": ("AssumedRole",), "aws:username": ()}
        policy, boundary = self._policy_of([(ROLE, role)]), self._boundary_of(role)
        values |= _tag_values(role)
        return IamPrincipal(
            self.account, names, arn, policy, boundary, values, is_external=False, is_bound=role.is_bound
        )

    def external_principal(self, external: ExternalUser) -> IamPrincipal | None:
        """Returns the policies of the IAM user and the external groups with the same names, or None without any."""
        user = self.users.get(external.name.lower()) if external.name.isascii() else None
        generation = generation_in(external.groups, f"{external.owner}:{external.name}")
        if user is not None and (user.is_standalone or user.generation != generation):
            user = None
        named = (self.groups.get(name.lower()) for name in external.groups if name.isascii())
        holders = [(GROUP, group) for group in named if group is not None and group.path == EXTERNAL_PATH]
        if user is not None:
            holders += [(USER, user), *((GROUP, self.groups[name]) for name in user.groups)]
        is_empty = not any(each.attached or each.inline or each.boundary or each.tags for _, each in holders)
        if is_empty or external.account != self.account:
            return None
        return IamPrincipal(
            self.account,
            (self.owner, f"{self.owner}:{external.name}"),
            self.arn(USER, external.name),
            self._policy_of(holders),
            None if user is None else self._boundary_of(user),
            {} if user is None else _tag_values(user),
            is_external=True,
        )

    def _policy_of(self, holders: Iterable[tuple[str, IamIdentity]]) -> AccessPolicy:
        policies = []
        for kind, holder in holders:
            if kind == GROUP and holder.is_disabled:
                continue
            source = f"of the {kind} {holder.name}"
            policies += [self._managed(arn, source) for arn in holder.attached]
            for name, text in holder.inline.items():
                policies.append(stored_identity_policy(text, self.owner, f"{name} {source}"))
        return AccessPolicy(tuple(statement for policy in policies for statement in policy.statements))

    def _boundary_of(self, identity: IamIdentity) -> AccessPolicy | None:
        return self._managed(identity.boundary, "as the permissions boundary") if identity.boundary else None

    def _managed(self, arn: str, source: str) -> AccessPolicy:
        policy = self.policy(arn)
        if policy is None:  # Only a later release can have attached an AWS-managed policy that this one lacks.
            return UNREADABLE
        return stored_identity_policy(policy.versions[policy.default].document, self.owner, f"{policy.name} {source}")

    # The stored form

    def dump(self) -> bytes:
        return json.dumps([_FORMAT, self], default=_fields, separators=(",", ":")).encode()

    @classmethod
    def parse(cls, data: bytes) -> IamDirectory:
        """Parses the result of dump(). Raises ValueError for a document of a later release."""
        version, content = json.loads(data)
        if version != _FORMAT:
            raise ValueError(f"the directory has the format {version}, and this release reads the format {_FORMAT}")
        for table in ("users", "groups", "roles"):
            content[table] = {key: _identity(each) for key, each in content[table].items()}
        for user in content["users"].values():
            user.id = user.id or derived_id(f"{content['owner']}:{user.name}:{user.created_s}")
            if user.keys:  # Whoever has these keys is not an external user who gets the same name later.
                user.make_standalone()
        content["policies"] = {key: _managed_policy(each) for key, each in content["policies"].items()}
        content["providers"] = {key: IamProvider(**each) for key, each in content["providers"].items()}
        return cls(**content)


def derived_id(seed: str) -> str:
    """Returns an ID for a user who has none, such as one whom an earlier release created."""
    digest = hashlib.sha256(seed.encode("utf-8", "surrogateescape")).digest()
    return USER_ID_PREFIX + base64.b32encode(digest).decode()[:17]


def _tag_values(entry: IamEntry) -> dict[str, tuple[str, ...]]:
    return {PRINCIPAL_TAG + key.lower(): (value,) for key, value in entry.tags.items()}


def _fields(value: Any) -> dict[str, object]:
    """Returns the stored fields of an entry."""
    fields = {name: getattr(value, name) for name in value.__dataclass_fields__}
    if isinstance(value, IamAccessKey):
        del fields["service"]
    elif isinstance(value, IamIdentity):
        further = {name: fields.pop(name) for name in ("is_disabled", "stands_for")}
        further["services"] = {key_id: asdict(key.service) for key_id, key in value.keys.items() if key.service}
        if any(further.values()):
            fields["secret"] = json.dumps(further, separators=(",", ":"))
    return fields


def _identity(content: dict[str, Any]) -> IamIdentity:
    content["keys"] = {key_id: IamAccessKey(**each) for key_id, each in content["keys"].items()}
    if content["secret"].startswith("{"):
        content |= json.loads(content.pop("secret"))
        for key_id, service in content.pop("services").items():
            if key_id in content["keys"]:  # An earlier release may have deleted the key.
                content["keys"][key_id].service = IamServiceAccount(**service)
    return IamIdentity(**content)


def _managed_policy(content: dict[str, Any]) -> ManagedPolicy:
    content["versions"] = {name: IamPolicyVersion(**each) for name, each in content["versions"].items()}
    return ManagedPolicy(**content)
