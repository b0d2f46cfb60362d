"""The two ways to call the IAM API. Both take the same form, and return the same XML.

POST /                 signed for the service iam; acts on the signer's account
POST /v1/ACCOUNT?iam   with a token, for the commands, the console and Keystone users
"""

import re
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial

from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import call, child_environ
from objstore.proxy.authz import key_tokens
from objstore.proxy.authz.evaluation import names_of
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL, ExternalUser, IamPrincipal, represented_user
from objstore.proxy.authz.iam.sealed_ids import OWNER_BYTES_MAX
from objstore.proxy.authz.iam.service import (
    IDENTITIES,
    DirectoryChangeRefused,
    IdentityService,
    policy_generation,
    principal_of,
)
from objstore.proxy.authz.namesakes import counted_caller
from objstore.proxy.authz.reasons import ACCOUNT_ADMIN, NO_RULE, describe_reason
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.s3.auth.authentication import Authentication
from objstore.proxy.s3.call import read_whole_body
from objstore.proxy.s3.iam.actions import attachments, policies, providers, roles, tags, users
from objstore.proxy.s3.iam.call import IamAction, IamCall
from objstore.proxy.s3.iam.caller import IamCaller
from objstore.proxy.s3.iam.query import (
    BODY_BYTES_MAX,
    Fields,
    QueryParameters,
    QueryRefused,
    form_of,
    invalid,
    not_supported,
    note_action,
    query_response,
)

ACTIONS: Mapping[str, IamAction] = {
    name: action
    for module in (attachments, policies, providers, roles, tags, users)
    for name, action in module.ACTIONS.items()
}
_VERSION = "2010-05-08"
_NAMESPACE = f"https://iam.amazonaws.com/doc/{_VERSION}/"
_SCOPE = "/iam/aws4_request"
_OWNER = re.compile(r"(?!aws$)\w[\w+=.@-]*")
"""The account names that can stand in ARNs and policies without quoting. `aws` is the account of AWS's policies."""


def is_signed_iam_request(environ: Environ) -> bool:
    return (
        environ["REQUEST_METHOD"] == "POST"
        and environ["PATH_INFO"] == "/"
        and _SCOPE in environ.get("HTTP_AUTHORIZATION", "")
    )


def is_token_iam_request(environ: Environ) -> bool:
    if environ.get("QUERY_STRING") not in ("iam", "iam=") or environ["REQUEST_METHOD"] != "POST":
        return False
    path = client_path_of(environ)
    return path is not None and path.account is not None and path.container is None


class IamEndpoint:
    """app: The rest of the pipeline, whose auth filters verify tokens.
    issuers: The OpenID Connect issuers that the operator has configured.
    """

    def __init__(self, app: WSGIApp, issuers: Collection[str]) -> None:
        self._app = app
        self._issuers = issuers

    def respond_to_signed(self, environ: Environ, authentication: Authentication, now_s: float) -> Response:
        def signer(body: bytes) -> IamCaller:
            return IamCaller.of_key(environ, authentication.signed_for_query(environ, body, now_s, "iam"))

        return query_response(environ, _NAMESPACE, partial(self._run, environ, signer, now_s))

    def respond_to_token(self, environ: Environ, now_s: float) -> Response:
        run = partial(self._run, environ, lambda body: self._token_caller(environ), now_s)
        return query_response(environ, _NAMESPACE, run)

    def _token_caller(self, environ: Environ) -> IamCaller:
        """Lets the auth filters identify the caller, in a HEAD of the account. Raises QueryRefused."""
        path = client_path_of(environ)
        assert path is not None and path.account is not None
        account, probe = path.account, child_environ(environ, "HEAD", environ["PATH_INFO"], source="IAM")
        response = call(self._app, probe)
        response.discard()
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise QueryRefused("ServiceUnavailable", "The token could not be verified. Try again.")
        names = names_of(probe, "") if keys.AUTHORIZE in probe else ()
        user = next((name for name in names if ":" in name), None)
        if user is None:
            refused = QueryRefused("InvalidClientTokenId", "The request needs a valid X-Auth-Token.")
            refused.status = HTTPStatus.UNAUTHORIZED
            raise refused
        notes = notes_of(environ)
        notes.user, notes.counts_as = user, represented_user(probe) or counted_caller(probe.get(keys.REMOTE_USER) or "")
        # The auth filter decides ownership by itself here, so that no Deny can lock an owner out.
        is_owner = probe[keys.AUTHORIZE](Request(probe)) is None and bool(probe.get(keys.OWNER))
        # An account ACL can be withdrawn, so it must not let its users create keys or remove their own policies.
        is_by_acl = probe.get(keys.ACCESS_REASON, NO_RULE)[0] == ACCOUNT_ADMIN
        is_administrator = is_owner and not is_by_acl and not key_tokens.is_limited(probe)
        notes_of(environ).rule = describe_reason(
            probe.get(keys.ACCESS_REASON, NO_RULE) if is_administrator else NO_RULE
        )
        home: ExternalUser | IamPrincipal | None = probe.get(EXTERNAL_USER) or probe.get(PRINCIPAL)
        owner = user.partition(":")[0]
        if home is not None and home.account == account:
            return IamCaller(probe, account, owner, user, is_administrator, principal_of(probe))
        if is_administrator and probe.get(keys.RESELLER):
            return IamCaller(probe, account, owner_of(account), user, True, None)
        raise QueryRefused("AccessDenied", "Only a cluster administrator can manage the identities of another account.")

    def _run(self, environ: Environ, identify: Callable[[bytes], IamCaller], now_s: float) -> tuple[str, Fields | None]:
        body = read_whole_body(environ, environ["wsgi.input"], BODY_BYTES_MAX)
        with suppress(QueryRefused):  # A malformed form is reported only to an authenticated caller.
            note_action(environ, form_of(body))
        caller = identify(body)
        form = form_of(body)
        name = form.get("Action", "")
        identities: IdentityService | None = environ.get(IDENTITIES)
        if name not in ACTIONS or identities is None:
            raise not_supported(f"the action {name[:64]!r}")
        if form.get("Version") != _VERSION:
            raise invalid(f"Version must be {_VERSION}.")
        _check_caller(caller)

        def apply(directory: IamDirectory) -> Fields | None:
            iam_call = IamCall(name, QueryParameters(form), caller, directory, identities, self._issuers, int(now_s))
            result = ACTIONS[name](iam_call)
            assert iam_call.is_authorized, f"{name} has not authorized its caller"
            iam_call.parameters.check_all_read(name)
            return result

        if name.startswith(("Get", "List")):
            found = identities.directory(caller.owner, fresh=True)
            if found is None or found.account != caller.account:
                found = IamDirectory(caller.account, caller.owner)
            return name, apply(found.without_outdated(partial(policy_generation, identities)))
        try:
            return name, identities.change(caller.account, caller.owner, apply)
        except DirectoryChangeRefused as error:
            raise QueryRefused("LimitExceeded" if error.is_too_large else "InvalidInput", str(error)) from None


def _check_caller(caller: IamCaller) -> None:
    """Refuses callers who can perform no action, before the directory is read. Raises QueryRefused."""
    principal = caller.principal
    if not caller.is_administrator and principal is None:
        raise QueryRefused(
            "AccessDenied",
            f"{caller.arn} is not authorized to use IAM. This needs an identity policy, or credentials of an account "
            "owner that do not expire. With a token, log in as account:user with the user's key.",
        )
    check_credentials(caller)


def check_credentials(caller: IamCaller) -> None:
    """Refuses the credentials and the accounts that cannot use IAM, whatever their policies. Raises QueryRefused."""
    if caller.is_temporary and ":role/" not in caller.arn:
        raise QueryRefused(
            "AccessDenied",
            "A user's temporary credentials cannot use IAM or the admin API, because they could create keys that "
            "outlast them. Use the user's access key, or assume a role of IAM.",
        )
    if _OWNER.fullmatch(caller.owner) is None or len(caller.owner.encode()) > OWNER_BYTES_MAX:
        raise invalid(
            f"The account {caller.owner[:80]!r} cannot use IAM. Its name must have at most {OWNER_BYTES_MAX} bytes of "
            "letters, digits and the characters _+=.@-, and must not be aws."
        )
