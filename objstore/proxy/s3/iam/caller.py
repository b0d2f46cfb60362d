"""The authenticated caller of an IAM or STS action, and the decision of the caller's identity policies."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from objstore.http.wsgi.environ import REMOTE_USER, SESSION, Environ
from objstore.http.wsgi.request_notes import notes_of
from objstore.proxy.authz.access_keys import AccessKey, CredentialSession
from objstore.proxy.authz.condition_values import ConditionValues
from objstore.proxy.authz.evaluation import session_policy_of
from objstore.proxy.authz.iam.directory import IamIdentity
from objstore.proxy.authz.iam.principal import IamPrincipal
from objstore.proxy.authz.iam.service import principal_of
from objstore.proxy.authz.namesakes import granted_names
from objstore.proxy.authz.policy.document import PolicyRequest
from objstore.proxy.authz.reasons import ACCOUNT_OWNER, IDENTITY_POLICY, NO_RULE, describe_reason
from objstore.proxy.authz.s3_acl import arn_of
from objstore.proxy.s3.auth.authentication import check_rate_limits
from objstore.proxy.s3.iam.query import QueryRefused

ActionValues = Mapping[str, Sequence[str]]
"""The condition values that belong to an action, by lower-case key."""
LIMITED_KEY_REFUSAL = "An access key that has a policy or expires cannot create or change the keys of its own user."


@dataclass(frozen=True, slots=True)
class IamCaller:
    """environ: A request that has been identified as the caller's.
    account, owner: The storage account that the caller acts on, and its name in ARNs.
    user: The caller as account:user.
    is_administrator: Whether the caller needs no policy.
    principal: The caller's identity policies, if there are any.
    """

    environ: Environ
    account: str
    owner: str
    user: str
    is_administrator: bool
    principal: IamPrincipal | None

    @classmethod
    def of_key(cls, environ: Environ, key: AccessKey) -> IamCaller:
        """Returns the signer of a request. Raises UserDirectoryUnavailable, or S3Error above a rate limit."""
        key.identify(environ)
        check_rate_limits(environ)
        notes_of(environ).rule = describe_reason(ACCOUNT_OWNER) if key.is_administrator and key.session is None else ""
        is_administrator = key.is_administrator and key.session is None
        return cls(environ, key.account, key.owner, key.user, is_administrator, principal_of(environ))

    @property
    def arn(self) -> str:
        return arn_of(self.user) if self.principal is None else self.principal.arn

    @property
    def is_temporary(self) -> bool:
        return SESSION in self.environ

    def check_may_set_keys(self, user: IamIdentity) -> None:
        """Raises QueryRefused if the caller has a limited key of the user, or a session that was made from one."""
        session: CredentialSession | None = self.environ.get(SESSION)
        if session is not None and session.parent is not None:
            key = user.keys.get(session.parent[0])
        else:
            key = None if self.principal is None else user.keys.get(self.principal.key_id)
        if key is not None and key.is_limited:
            raise QueryRefused("AccessDenied", LIMITED_KEY_REFUSAL)

    def request(self, action: str, resource: str, values: ActionValues, owner: str = "") -> PolicyRequest:
        """Returns an action as policies see it. owner: The account of the resource, if it is not the caller's."""
        names = (self.owner, self.user) if self.principal is None else self.principal.names
        common = ConditionValues(self.environ, names, owner or self.owner, {}, dict, self.principal)
        granted = granted_names(names, self.environ.get(REMOTE_USER) or "")
        return PolicyRequest(granted, action, resource, lambda key: values.get(key) or common(action, key))

    def verdict(self, request: PolicyRequest) -> bool | None:
        """Like identity_verdict(), but False with a session policy, which can allow only actions of S3."""
        return session_policy_of(self.environ) is None and self.identity_verdict(request)

    def identity_verdict(self, request: PolicyRequest) -> bool | None:
        """Returns True if the caller's identity policies allow a request, False if they deny it, and otherwise None."""
        statement = None if self.principal is None else self.principal.decisive(request)
        reason = NO_RULE if statement is None else (IDENTITY_POLICY, (statement.name,))
        notes_of(self.environ).rule = describe_reason(reason)
        return None if statement is None else statement.allows

    def refusal_cause(self, request: PolicyRequest) -> str:
        """Explains why verdict() does not allow a request."""
        if session_policy_of(self.environ) is not None:
            return "Credentials with a session policy cannot use IAM."
        if self.verdict(request) is False:
            return "An identity policy or the permissions boundary denies it."
        if self.principal is not None and self.principal.policy.verdict(request):
            return "The permissions boundary does not allow it."
        return "This needs an identity policy, or credentials of an account owner that do not expire."
