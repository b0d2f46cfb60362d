"""The scope of the key that signed a temporary URL or a form: a whole account, or one container.

The signed request itself is allowed by the filter that verifies the signature. Subrequests that other filters send for
it are confined to the same account or container.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from objstore.core.names import ClientPath
from objstore.core.signatures import Signature, signing_keys
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE, INFO, REMOTE_USER, SOURCE, Environ, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page


@dataclass(frozen=True, slots=True)
class SignatureScope:
    """The resources that a signing key covers. If `container` is None, the key covers the whole account."""

    account: str
    container: str | None = None

    def authorize(self, request: Request) -> Response | None:
        """Returns None to allow a request, or a response that denies it. This is the proxy's AUTHORIZE service.

        Only filters may request a listing, and they show only the part that the link covers. A client's own request
        never gets a listing.
        """
        path = client_path_of(request.environ)
        if path is None or (path.obj is None and request.environ.get(SOURCE) is None):
            return signature_denial("The signature is only valid for objects.")
        if path.account == self.account and self.container in (None, path.container):
            return None
        return signature_denial("The signature is not valid for this account or container.")

    def govern(self, environ: Environ, user: str) -> None:
        """Makes this scope authorize the request and its subrequests. `user` is shown in the access log."""
        environ[AUTHORIZE] = self.authorize
        environ[REMOTE_USER] = user


def signed_scope(
    environ: Environ, path: ClientPath, signature: Signature, messages: Sequence[bytes]
) -> SignatureScope | None:
    """Returns the scope of the key that signed one of the messages, or None. `path` must have a container."""
    assert path.account is not None and path.container is not None
    infos = environ[INFO]
    if signature.is_of(messages, signing_keys(infos.account(environ, path.account).meta)):
        return SignatureScope(path.account)
    container = infos.container(environ, path.account, path.container)
    if container.exists and signature.is_of(messages, signing_keys(container.meta)):
        return SignatureScope(path.account, path.container)
    return None


def signature_denial(why: str) -> Response:
    return page(HTTPStatus.UNAUTHORIZED, why, {"www-authenticate": 'Swift realm="unknown"'})
