"""The context of one request of the admin API, and the decision whether its caller may perform an action."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import NamedTuple

from objstore.http.wsgi.environ import RESELLER, Environ, WSGIApp
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.authz.evaluation import session_policy_of
from objstore.proxy.authz.iam.chosen_keys import is_chosen_id
from objstore.proxy.authz.iam.directory import IamDirectory, IamIdentity
from objstore.proxy.authz.iam.service import IdentityService
from objstore.proxy.authz.policy.admin_actions import for_admin_actions
from objstore.proxy.authz.policy.void_statements import S3_ARN
from objstore.proxy.s3.iam.caller import IamCaller
from objstore.proxy.s3.minio_admin.messages import AdminFields, decrypted, denied, encrypted_response, invalid
from objstore.proxy.s3.protocol.query import Query
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.minio_bodies import BodyAlgorithm, algorithm_of


class AdminRoute(NamedTuple):
    """action: The action that the caller needs, such as admin:CreateUser.
    run: Returns the response, whose body may be an iterator. Raises AdminRefused.
    authorizes: Whether `run` authorizes the caller, because the decision depends on the request. If it does not call
        one of AdminCall's authorize methods, the request fails.
    """

    action: str
    run: Callable[[AdminCall], Response]
    authorizes: bool = False


@dataclass(slots=True)
class AdminCall:
    """Every method raises AdminRefused and UserDirectoryUnavailable.

    app: The rest of the pipeline.
    environ: The request, which has been identified as the caller's.
    key: The access key that signed the request and its body.
    authenticate: Verifies that signature again, with the key as it is now.
    algorithm: That of an encrypted response. It is the request's if that was encrypted.
    """

    app: WSGIApp
    environ: Environ
    settings: S3Settings
    identities: IdentityService
    key: AccessKey
    caller: IamCaller
    action: str
    query: Query
    body: bytes
    now_s: int
    authenticate: Callable[[], AccessKey]
    is_authorized: bool = False
    algorithm: BodyAlgorithm = BodyAlgorithm.ARGON2_AES

    # Authorization

    @property
    def is_cluster_administrator(self) -> bool:
        """Whether the caller may see the cluster. Every other caller is confined to `caller.account`."""
        return self.caller.is_administrator and bool(self.environ.get(RESELLER))

    def verdict(self, action: str = "", bucket: str = "") -> bool | None:
        """Returns True if the caller may perform the route's action or another, False for a Deny, and else None."""
        caller, principal = self.caller, self.caller.principal
        if caller.is_administrator or principal is None:
            return caller.is_administrator or None
        deciding = replace(
            principal,
            policy=for_admin_actions(principal.policy),
            boundary=principal.boundary and for_admin_actions(principal.boundary),
            key_policy=principal.key_policy and for_admin_actions(principal.key_policy),
        )
        return replace(caller, principal=deciding).verdict(caller.request(action or self.action, S3_ARN + bucket, {}))

    def authorize(self, action: str = "", *, bucket: str = "", is_own: bool = False) -> None:
        """Refuses the call unless the caller may perform the route's action or another.

        is_own: Whether users may do this for themselves, so that only a Deny forbids it.
        """
        verdict = self.verdict(action, bucket)
        if verdict is False or not (verdict or is_own):
            why = "A policy denies it." if verdict is False else "This needs a policy that names the action or admin:*."
            if session_policy_of(self.environ) is not None:
                why = "Credentials with a session policy cannot use the admin API."
            raise denied(f"{self.caller.arn} is not authorized to perform {action or self.action}. {why}")
        self.is_authorized = True

    def repeated(self) -> AdminCall:
        """Authenticates and authorizes the call again, for a response without an end. It can also raise S3Error."""
        key = self.authenticate()
        call = replace(self, key=key, caller=IamCaller.of_key(self.environ, key))
        call.authorize()
        return call

    def own_user(self, directory: IamDirectory) -> IamIdentity | None:
        """Returns the IAM user whose key has signed the request, or None for any other caller."""
        principal = self.caller.principal
        if principal is None or principal.is_external:
            return None
        return next((each for each in directory.users.values() if directory.id_name(each) == principal.names[-1]), None)

    def has_full_key(self, directory: IamDirectory) -> bool:
        """Returns whether the signer is an IAM user's key that is still valid, has no policy, and never expires."""
        user = self.own_user(directory)
        key = None if user is None or user.is_disabled else user.keys.get(self.key.id)
        if key is None or not key.is_active or key.secret != self.key.secret:
            return False
        return not key.is_limited

    def serves_itself(self, directory: IamDirectory) -> bool:
        """Returns whether the caller needs no policy for its own keys. A key from the IAM API still needs one."""
        return is_chosen_id(self.key.id) and self.has_full_key(directory)

    # The directory

    def directory(self) -> IamDirectory:
        """Returns the current directory of the caller's account, which must not be changed."""
        caller = self.caller
        found = self.identities.directory(caller.owner, fresh=True)
        is_own = found is not None and found.account == caller.account
        return found if found is not None and is_own else IamDirectory(caller.account, caller.owner)

    def change[T](self, apply: Callable[[IamDirectory], T]) -> T:
        """Changes the directory atomically. The function may be called several times."""

        def checked(directory: IamDirectory) -> T:
            result = apply(directory)
            assert self.is_authorized, f"the route for {self.action} has not authorized its caller"
            return result

        return self.identities.change(self.caller.account, self.caller.owner, checked)

    # The request and the response

    def parameter(self, name: str, default: str | None = None) -> str:
        """Returns a query parameter. Two values are refused, because the signature does not cover their order."""
        count = len(self.parameters(name))
        if count > 1 or (count == 0 and default is None):
            raise invalid(f"The query parameter {name} must have one value.")
        return self.query.values[name] if count else default or ""

    def parameters(self, name: str) -> set[str]:
        """Returns the values of a query parameter that may be repeated, as WSGI strings."""
        return {each.value for each in self.query.parameters if each.name == name}

    def encrypted_fields(self) -> AdminFields:
        return self.fields(self.decrypted_body())

    def decrypted_body(self) -> bytes:
        """Decrypts the body. That is expensive, so the caller must have been authorized."""
        assert self.is_authorized
        data = decrypted(self.key.user, self.key.secret, self.body)
        self.algorithm = algorithm_of(self.body)
        return data

    def fields(self, data: bytes) -> AdminFields:
        """Parses a JSON body, and notes the names in it for the request's record."""
        fields = AdminFields(data)
        notes_of(self.environ).detail = fields.summary()
        return fields

    def encrypted(self, value: object) -> Response:
        return encrypted_response(self.key.user, self.key.secret, value, self.algorithm)
