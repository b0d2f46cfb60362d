"""Authorization by the access settings of a bucket: its policy, its S3 ACL, the public access block and ownership.

Requests of both APIs are evaluated here as an Operation (proxy/authz/operation.py). The rules apply in this order:

1. The policy of temporary credentials must allow every permission of the operation.
2. A Deny in an identity policy or in the bucket's policy refuses the operation if it applies to any permission.
3. The caller's permissions boundary must allow every permission. So must the identity policies of an IAM user or a role
   from another account.
4. The auth filter grants it by the user's rights in the account and by the container's read or write list.
5. Otherwise each permission needs an Allow in the bucket's policy, an Allow in an identity policy of the bucket's own
   account, or a grant in the bucket's ACL.
6. A read can also be granted by the object's own ACL.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import partial

from objstore.core.entries import entry_name
from objstore.core.errors import BadRequest
from objstore.core.imported_ids import HAS_IMPORTED_IDS, imported_id
from objstore.core.info import ObjectInfo
from objstore.core.names import RESERVED, text_of, wsgi_of
from objstore.core.object_tags import stored_tags
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import is_plain_time
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import (
    ACCESS_REASON,
    ACL,
    AUTHORIZE,
    DROPS_LEADING_SLASH,
    INFO,
    OWNER,
    REMOTE_USER,
    SESSION,
    Environ,
    client_path_of,
)
from objstore.http.wsgi.hooks import Authorize
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz import swift_acl as lists
from objstore.proxy.authz.access_keys import CredentialSession
from objstore.proxy.authz.bucket_access import (
    BLOCK_PUBLIC_ACLS,
    ENFORCED,
    IGNORE_PUBLIC_ACLS,
    RESTRICT_PUBLIC_BUCKETS,
    BucketAccess,
    object_grants,
)
from objstore.proxy.authz.condition_values import ConditionValues
from objstore.proxy.authz.iam.principal import PRINCIPAL, IamPrincipal
from objstore.proxy.authz.identity import IDENTITY, Identity
from objstore.proxy.authz.namesakes import granted_names
from objstore.proxy.authz.operation import SNAPSHOT_ALIAS, GrantedBy, KeyCoverage, Operation, Permission
from objstore.proxy.authz.policy.actions import (
    BY_BUCKET_ACL,
    BY_OBJECT_ACL,
    CHANGES_ACCOUNT,
    DELETE_SNAPSHOT,
    OWNER_ONLY_ACTIONS,
    POLICY_ACTIONS,
    SWIFT_ACL_ACTIONS,
)
from objstore.proxy.authz.policy.admin_actions import for_admin_actions
from objstore.proxy.authz.policy.document import AccessPolicy, PolicyRequest, PolicyStatement
from objstore.proxy.authz.policy.void_statements import S3_ARN
from objstore.proxy.authz.reasons import (
    BOUNDARY,
    BUCKET_ACL,
    IDENTITY_POLICY,
    NO_IDENTITY_POLICY,
    OBJECT_ACL,
    POLICY,
    AccessReason,
    PolicyRefusal,
)
from objstore.proxy.authz.request_parser import named_version, operation_of
from objstore.proxy.authz.s3_acl import Grants, owner_of

_OF_ACCOUNTS = {"GET": "s3:ListAllMyBuckets", "HEAD": "s3:ListAllMyBuckets"}
_Statements = tuple[PolicyStatement | None, ...]
_BY_OWNERS_KEY = ".wsgi."
"""The prefix of the user name that proxy/middleware/signed/scope.py sets."""
_ANY_KEYSTONE_USER = "*:*"
_NOT_IN_SESSION = "the session policy does not allow it"
_NOT_GRANTED = "no identity policy, bucket policy or ACL allows it"
_OF_IDENTITY_REFUSALS = {
    IDENTITY_POLICY: "an identity policy or the permissions boundary denies it",
    BOUNDARY: "the permissions boundary does not allow it",
    NO_IDENTITY_POLICY[0]: "access to another account needs an identity policy that allows it",
}


def is_signed_with_account_key(environ: Environ) -> bool:
    """Returns whether the request uses a temporary URL or a form that was signed with a key of the account."""
    return (environ.get(REMOTE_USER) or "").startswith(_BY_OWNERS_KEY)


def names_of(environ: Environ, owner: str) -> tuple[str, ...]:
    """Returns the caller's names in ACLs and policies: the account, the user (`account:user`) and further groups.

    An anonymous client has no names.
    owner: The account that owns the container.
    """
    if is_signed_with_account_key(environ):
        return (owner,)
    principal: IamPrincipal | None = environ.get(PRINCIPAL)
    if principal is not None:
        return principal.names
    identity: Identity | None = environ.get(IDENTITY)
    if identity is not None:
        project = identity.project_id
        return (project, f"{project}:{identity.user_id}") if project else (f":{identity.user_id}",)
    user = environ.get(REMOTE_USER) or ""
    return tuple(name for name in user.split(",") if name and not name.startswith("."))


def session_policy_of(environ: Environ) -> AccessPolicy | None:
    """Returns the policy that narrows the caller's temporary credentials, or None."""
    session: CredentialSession | None = environ.get(SESSION)
    return None if session is None else session.policy


def denial_by_session(request: Request, policy: AccessPolicy, principal: IamPrincipal | None = None) -> Response | None:
    """Refuses a request with temporary credentials unless their policy allows it."""
    path = client_path_of(request.environ)
    if path is not None and path.container is not None:
        return Evaluation(request, BucketAccess(), principal).denial_by_session(policy)
    owner = owner_of(path.account or "") if path is not None else ""
    names, action = names_of(request.environ, owner), _OF_ACCOUNTS.get(request.method, "")
    values = ConditionValues(request.environ, names, owner, {}, dict, principal)
    if policy.verdict(PolicyRequest(frozenset(names), action, "", partial(values, action))):
        return None
    return _explained(request, [action or CHANGES_ACCOUNT], _NOT_IN_SESSION)


def denial_on_account(request: Request, principal: IamPrincipal, authorize: Authorize) -> Response | None:
    """Authorizes a request on an account itself, for a caller who has identity policies."""
    environ, path = request.environ, client_path_of(request.environ)
    account = (path.account if path is not None else None) or ""
    action = _OF_ACCOUNTS.get(request.method, CHANGES_ACCOUNT)
    values = ConditionValues(environ, principal.names, owner_of(account), {}, dict, principal)
    asked = PolicyRequest(frozenset(principal.names), action, S3_ARN, partial(values, action))
    statement = principal.decisive(asked)
    reason = _identity_refusal(principal, account, [(asked, Permission(action), statement)])
    if reason is not None:
        environ[ACCESS_REASON] = reason
        return _explained(request, [action], _OF_IDENTITY_REFUSALS[reason[0]])
    environ[ACL] = None
    denied = authorize(request)
    if denied is None or account != principal.account or request.method not in _OF_ACCOUNTS:
        return denied
    if statement is None:
        return _explained(request, [action], "no identity policy allows it")
    environ[ACCESS_REASON] = (IDENTITY_POLICY, (statement.name,))
    return None


def _identity_refusal(
    principal: IamPrincipal, account: str, judged: list[tuple[PolicyRequest, Permission, PolicyStatement | None]]
) -> AccessReason | None:
    """Returns the reason for which identity policies refuse a request, whatever else may grant it.

    judged: For each permission, its request and the result of IamPrincipal.decisive().
    """
    denying = _denying(statement for _, _, statement in judged)
    if denying is not None:
        return IDENTITY_POLICY, (denying.name,)
    missing = [asked for asked, each, found in judged if found is None and each.granted_by is not GrantedBy.DEFAULT]
    if missing and (beyond := [asked.action for asked in missing if not principal.is_within_boundaries(asked)]):
        return BOUNDARY, beyond
    return NO_IDENTITY_POLICY if missing and not principal.is_external and account != principal.account else None


class _Unavailable(Exception):
    """The object's tags or ACL could not be read."""


class Evaluation:
    """The evaluation of one request against the access settings of its bucket and the caller's identity policies."""

    def __init__(self, request: Request, access: BucketAccess, principal: IamPrincipal | None = None) -> None:
        environ = request.environ
        self._request = request
        self._access = access
        self._operation: Operation = operation_of(environ)
        self._actions = self._operation.actions
        bucket, alias = environ.get(SNAPSHOT_ALIAS, ("", ""))
        self._alias = alias + self._operation.resource.removeprefix(bucket) if bucket == self._operation.bucket else ""
        self._drops_slashes = DROPS_LEADING_SLASH in environ
        self._stored: ObjectInfo | None = None
        self._ids: tuple[str, ...] | None = None
        self._owner = owner_of(self._operation.account)
        names = names_of(environ, self._owner)
        self._names = granted_names(names, environ.get(REMOTE_USER) or "")
        # An ACL's grants to the owner are for the account's administrators, whom the auth filter admits.
        self._grantees = self._names - {self._owner}
        if principal is not None and DELETE_SNAPSHOT in self._actions:
            principal = replace(principal, policy=for_admin_actions(principal.policy))
        self._principal = principal
        self._values = ConditionValues(
            environ, names, self._owner, self._operation.values, self._object_headers, principal, self._version_ids
        )
        is_own = principal is not None and principal.account == self._operation.account
        self._is_own_principal = is_own
        self._delegating = names[0] if is_own and principal is not None and not principal.is_external else ""

    def denial(self, authorize: Authorize, acl: str | None) -> Response | None:
        """Applies all rules of the bucket. acl: the container's read or write list, whichever the request needs."""
        try:
            return self._denial(authorize, acl)
        except _Unavailable:
            return _refusal(self._request, HTTPStatus.SERVICE_UNAVAILABLE)

    def denial_by_policy(self) -> Response | None:
        """Applies only the Deny statements of policies, for a request that is authorized otherwise."""
        try:
            statements = [*self._decisive(self._access.policy), *(each for _, _, each in self._by_identity())]
            statements += self._decisive(session_policy_of(self._request.environ))
            return None if _denying(statements) is None else _forbidden(self._request)
        except _Unavailable:
            return _refusal(self._request, HTTPStatus.SERVICE_UNAVAILABLE)

    def denial_by_session(self, policy: AccessPolicy) -> Response | None:
        """Refuses the request unless the policy allows every permission."""
        try:
            statements = self._decisive(policy)
            is_allowed = not self._unallowed(statements) and _denying(statements) is None
            return None if is_allowed else self._explained(_NOT_IN_SESSION)
        except _Unavailable:
            return _refusal(self._request, HTTPStatus.SERVICE_UNAVAILABLE)

    def _denial(self, authorize: Authorize, acl: str | None) -> Response | None:
        """Implements denial(). Raises _Unavailable."""
        environ = self._request.environ
        environ[OWNER] = False
        judged = self._by_identity()
        if self._principal is not None:
            reason = _identity_refusal(self._principal, self._operation.account, judged)
            if reason is not None:
                environ[ACCESS_REASON] = reason
                return self._explained(_OF_IDENTITY_REFUSALS[reason[0]])
        statements = self._decisive(self._access.policy)
        denying = _denying(statements)
        if denying is not None and not POLICY_ACTIONS.issuperset(self._actions):
            environ[ACCESS_REASON] = (POLICY, (denying.name,))
            # Only the bucket's own account learns that it has a policy.
            is_own = self._is_own_principal
            return self._explained("the bucket's policy denies it") if is_own else _forbidden(self._request)
        environ[ACL] = self._effective_list(acl) if SWIFT_ACL_ACTIONS.issuperset(self._actions) else None
        denied = authorize(self._request)
        if denied is None:
            if environ.get(OWNER) or not self._operation.is_s3 or OWNER_ONLY_ACTIONS.isdisjoint(self._actions):
                return self._access_list_refusal()
            denied = _forbidden(self._request)
        if denying is not None:
            return denied
        allowing = tuple(each for _, _, each in judged) if self._is_own_principal else ()
        if self._is_granted(statements, allowing):
            return None
        if self._delegating and denied.status == HTTPStatus.FORBIDDEN:
            is_for_owners = any(each.granted_by is GrantedBy.ACCOUNT_RIGHTS for each in self._operation.permissions)
            denied = self._explained("no policy can allow this Swift API header" if is_for_owners else _NOT_GRANTED)
        return self._object_denial(denied)

    def _explained(self, cause: str) -> Response:
        return _explained(self._request, (each.action for each in self._operation.permissions), cause)

    # Identity policies

    def _by_identity(self) -> list[tuple[PolicyRequest, Permission, PolicyStatement | None]]:
        """Evaluates each permission against the caller's identity policies, if it has any. Raises _Unavailable."""
        if self._principal is None:
            return []
        arn, alias, judged = S3_ARN + self._operation.resource, self._alias and S3_ARN + self._alias, []
        for each in self._permissions():
            facts = partial(self._values, each.action)
            asked = PolicyRequest(
                self._names,
                each.action,
                arn,
                facts,
                extent=self._operation.extent,
                alias=alias,
                drops_slashes=self._drops_slashes,
            )
            judged.append((asked, each, self._principal.decisive(asked)))
        return judged

    # The policy

    def _decisive(self, policy: AccessPolicy | None) -> tuple[PolicyStatement | None, ...]:
        """Returns the deciding statement for each permission of the operation. Raises _Unavailable."""
        resource = self._operation.resource
        return tuple(self._decisive_of(policy, each.action, resource, self._values) for each in self._permissions())

    def _permissions(self) -> tuple[Permission, ...]:
        """Returns the required permissions, including those for a tagged object. Raises _Unavailable."""
        operation = self._operation
        is_tagged = operation.if_tagged and stored_tags(self._object_headers().get)
        return operation.permissions + operation.if_tagged if is_tagged else operation.permissions

    def _unallowed(self, statements: tuple[PolicyStatement | None, ...]) -> list[Permission]:
        """Returns the permissions that need a grant and have no statement in the result of _decisive()."""
        pairs = zip(self._permissions(), statements, strict=True)
        return [each for each, statement in pairs if statement is None and each.granted_by is not GrantedBy.DEFAULT]

    def _decisive_of(
        self, policy: AccessPolicy | None, action: str, resource: str, values: ConditionValues
    ) -> PolicyStatement | None:
        if policy is None:
            return None
        facts, extent = partial(values, action), self._operation.extent
        alias = self._alias if resource == self._operation.resource else ""
        caller = self._is_administrator, self._delegating
        return policy.decisive(
            PolicyRequest(self._names, action, resource, facts, *caller, extent, alias, self._drops_slashes)
        )

    def _is_administrator(self) -> bool:
        """Returns whether the auth filter regards the caller as an owner of the caller's own account."""
        prefix = self._operation.account.removesuffix(self._owner)
        path = wsgi_of(f"/v1/{prefix}{self._values.account}")
        probe: Environ = {**self._request.environ, "REQUEST_METHOD": "HEAD", "PATH_INFO": path, ACL: None}
        return probe[AUTHORIZE](Request(probe)) is None and bool(probe.get(OWNER))

    def _policy_is_usable(self) -> bool:
        """With RestrictPublicBuckets, a public policy grants access only to the bucket's own account."""
        policy = self._access.policy
        if policy is None:
            return False
        is_restricted = RESTRICT_PUBLIC_BUCKETS in self._access.blocks and policy.is_public
        return not is_restricted or self._owner in self._names

    # Grants

    def _is_granted(self, statements: _Statements, of_identity: _Statements) -> bool:
        """Returns whether a policy or the bucket's ACL grants each permission. None of the statements is a Deny."""
        permissions = self._permissions()
        if any(each.granted_by is GrantedBy.ACCOUNT_RIGHTS for each in permissions):
            return False
        if not self._policy_is_usable() or DELETE_SNAPSHOT in self._actions:
            statements = (None,) * len(permissions)
        of_bucket = statements
        if of_identity:
            statements = tuple(own or other for own, other in zip(of_identity, of_bucket, strict=True))
        missing = self._unallowed(statements)
        if not missing:
            kind, deciding = (IDENTITY_POLICY, of_identity) if any(of_identity) else (POLICY, of_bucket)
            self._request.environ[ACCESS_REASON] = (kind, [each.name for each in deciding if each is not None])
            return True
        grants = self._access.effective(self._access.acl)
        needed = [
            BY_BUCKET_ACL.get(self._actions[0] if each.granted_by is GrantedBy.MAIN_GRANT else each.action)
            for each in missing
        ]
        if grants is None or not all(each is not None and grants.permits(self._grantees, each) for each in needed):
            return False
        self._request.environ[ACCESS_REASON] = (BUCKET_ACL, self._entries(grants, needed))
        return True

    def _entries(self, grants: Grants, needed: Iterable[str | None]) -> list[str]:
        """Describes the grants that give these ACL permissions. An owner has some without a grant."""
        found = (grants.covering(self._grantees, permission) for permission in needed if permission is not None)
        return [f"{each.permission} for {each.grantee}" for each in found if each is not None]

    def _object_denial(self, denied: Response) -> Response | None:
        """Lets the object's own ACL decide. Only a caller who may list the bucket learns that the object is missing.
        Raises _Unavailable."""
        needed = BY_OBJECT_ACL.get(self._actions[0]) if self._operation.key is not None else None
        if (
            needed is None
            or self._request.method not in ("GET", "HEAD")
            or self._operation.extent is not KeyCoverage.OBJECT
        ):
            return denied
        shows_absence = self._may_list()
        if not (self._access.has_object_acls or shows_absence):
            return denied
        stored = self._object()
        if stored.status == HTTPStatus.NOT_FOUND:
            return _refusal(self._request, HTTPStatus.NOT_FOUND) if shows_absence else denied
        grants = self._access.effective(object_grants(stored.headers))
        if grants is None or not grants.permits(self._grantees, needed):
            return denied
        self._request.environ[ACCESS_REASON] = (OBJECT_ACL, self._entries(grants, (needed,)))
        return None

    def _may_list(self) -> bool:
        """Returns whether the caller could learn that the object is missing from a listing with its key as the
        prefix."""
        values = replace(self._values, of_operation={"s3:prefix": (self._operation.key or "",)})
        statement = self._decisive_of(self._access.policy, "s3:ListBucket", self._operation.bucket, values)
        if self._principal is not None and (statement is None or statement.allows):
            arn, permission = S3_ARN + self._operation.bucket, Permission("s3:ListBucket")
            asked = PolicyRequest(self._names, permission.action, arn, partial(values, permission.action))
            own = self._principal.decisive(asked)
            if _identity_refusal(self._principal, self._operation.account, [(asked, permission, own)]) is not None:
                return False
            if own is not None and self._is_own_principal:
                return True
        if statement is not None:
            return statement.allows and self._policy_is_usable()
        grants = self._access.effective(self._access.acl)
        return grants is not None and grants.permits(self._grantees, BY_BUCKET_ACL["s3:ListBucket"])

    # The stored object

    def _object_headers(self) -> Mapping[str, str]:
        return self._object().headers if self._operation.key is not None else {}

    def _version_ids(self) -> tuple[str, ...]:
        """Implements ConditionValues.version_ids. Raises _Unavailable."""
        if self._ids is None:
            self._ids = self._read_version_ids()
        return self._ids

    def _read_version_ids(self) -> tuple[str, ...]:
        environ, operation = self._request.environ, self._operation
        account, bucket, key = operation.account, operation.bucket, operation.key
        own_id, infos = named_version(environ) or operation.values["s3:versionid"][0], environ.get(INFO)
        if key is None or infos is None or not is_plain_time(own_id):
            return ()
        info = infos.container(environ, account, bucket)
        if HAS_IMPORTED_IDS not in info.sysmeta:
            return ()
        if RESERVED in environ["PATH_INFO"]:
            stored = self._object()
        else:  # The request has not reached the name of its version yet.
            stored = infos.object(environ, account, bucket, entry_name(key, Timestamp.parse(own_id)))
        if stored.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
            raise _Unavailable
        return (imported, own_id) if (imported := imported_id(stored.headers)) else ()

    def _object(self) -> ObjectInfo:
        """Returns information about the object or version in the request's path. Raises _Unavailable."""
        if self._stored is None:
            environ = self._request.environ
            path, infos = client_path_of(environ), environ.get(INFO)
            assert path is not None
            if infos is None:
                raise _Unavailable
            self._stored = infos.object(environ, path.account, path.container, path.obj)
        if self._stored.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
            raise _Unavailable
        return self._stored

    # The container's read and write lists

    def _effective_list(self, acl: str | None) -> str | None:
        """Returns the entries of a list that are in effect under the bucket's ownership and public access block."""
        if not acl or self._access.ownership == ENFORCED:
            return None
        if IGNORE_PUBLIC_ACLS not in self._access.blocks:
            return acl
        return ",".join(entry for entry in acl.split(",") if not _is_public(entry) and entry != lists.LISTINGS)

    def _access_list_refusal(self) -> Response | None:
        """Refuses lists that the bucket's settings forbid, also to the owner."""
        try:
            cleaned = [lists.clean(text_of(each), for_writing=False) for each in self._operation.access_lists]
        except BadRequest:
            return None  # The handler refuses the malformed list.
        if self._access.ownership == ENFORCED and any(cleaned):
            why = "ACLs are disabled for this container (BucketOwnerEnforced). Grant access with a bucket policy."
            return _forbidden(self._request, why)
        is_public = any(_is_public(entry) for each in cleaned for entry in each.split(","))
        if is_public and BLOCK_PUBLIC_ACLS in self._access.blocks:
            return _forbidden(self._request, "Public access to this container is blocked.")
        return None


def _is_public(entry: str) -> bool:
    """Returns whether an entry of a list applies to anonymous clients or to every authenticated user."""
    return entry.startswith(lists.REFERRER) or entry == _ANY_KEYSTONE_USER


def _denying(statements: Iterable[PolicyStatement | None]) -> PolicyStatement | None:
    return next((each for each in statements if each is not None and not each.allows), None)


def _forbidden(request: Request, why: str = "Access was denied to this resource.") -> Response:
    return _refusal(request, HTTPStatus.FORBIDDEN, why)


def _explained(request: Request, actions: Iterable[str], cause: str) -> Response:
    """Returns a 403 that tells a caller with policies which kind of rule has refused the request, in both APIs."""
    error = PolicyRefusal(f"The request needs {' and '.join(dict.fromkeys(actions))}, and {cause}.")
    response = _forbidden(request, str(error))
    response.error = error
    return response


def _refusal(request: Request, status: int, why: str = "") -> Response:
    response = page(status, why)
    if request.method == "HEAD":
        response.body = b""
    return response
