"""The scope of the key that signed a temporary URL or a form: a whole account, or one container.

The signed request itself is allowed by the filter that verifies the signature. Subrequests that other filters send for
it are confined to the same account or container. Both also need the present rights of the key's holder
(proxy/authz/link_keys.py).
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from urllib.parse import unquote

from objstore.core.info import AccountInfo, ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.signatures import Signature
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE, INFO, REMOTE_USER, SOURCE, Environ, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz import swift_acl
from objstore.proxy.authz.access_keys import Identify
from objstore.proxy.authz.iam.service import IDENTITIES
from objstore.proxy.authz.link_keys import AUTHORS, LINK_HOLDER, LinkHolders
from objstore.proxy.middleware.auth.tempauth.access import CORE_SYSMETA


@dataclass(frozen=True, slots=True)
class SignatureScope:
    """The resources that a signing key covers. If `container` is None, the key covers the whole account.

    holder: Identifies a request as that of the user for whom the key stands. None for a key without an author.
    """

    account: str
    container: str | None
    holder: Identify | None = None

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
        if self.holder is not None:
            environ[LINK_HOLDER] = self.holder


def signed_scope(
    environ: Environ, path: ClientPath, signature: Signature, messages: Sequence[bytes]
) -> SignatureScope | None:
    """Returns the scope of the key that signed one of the messages, or None. `path` must have a container.

    The key of a removed user signs nothing. Raises UserDirectoryUnavailable.
    """
    assert path.account is not None and path.container is not None
    infos, identities = environ[INFO], environ.get(IDENTITIES)
    sources: list[LinkHolders] = [] if identities is None else identities.link_holders()
    account = infos.account(environ, path.account)
    administrators = swift_acl.parse_account(account.sysmeta.get(CORE_SYSMETA)).admin
    for container in (None, path.container):
        info = account if container is None else infos.container(environ, path.account, container)
        if container is not None and not info.exists:
            continue
        for holder, keys in _keys_by_holder(info, sources, path.account, administrators):
            if not signature.is_of(messages, keys):
                continue
            if not holder:
                return SignatureScope(path.account, container)
            if identify := next(filter(None, (source.link_holder(holder) for source in sources)), None):
                return SignatureScope(path.account, container, identify)
    return None


def _keys_by_holder(
    info: AccountInfo | ContainerInfo, sources: Sequence[LinkHolders], account: str, administrators: Collection[str]
) -> Iterator[tuple[str, Sequence[bytes]]]:
    """Yields each stored key with its author, or with "" if it has none, and then the personal keys of the owners."""
    stored = {name: info.meta[name].encode("latin-1") for name in AUTHORS if info.meta.get(name)}
    for name, key in stored.items():
        yield unquote(info.sysmeta.get(AUTHORS[name], "")), [key]
    for source in sources if stored else ():
        for holder in source.possible_owners(account, administrators):
            yield holder, [each for key in stored.values() for each in source.personal_keys(holder, key)]


def unknown_holder() -> Response:
    return page(HTTPStatus.SERVICE_UNAVAILABLE, "The user whose key has signed this request could not be looked up.")


def signature_denial(why: str) -> Response:
    return page(HTTPStatus.UNAUTHORIZED, why, {"www-authenticate": 'Swift realm="unknown"'})
