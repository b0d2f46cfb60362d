"""The keys of temporary URLs and forms in the headers of accounts and containers (proxy/authz/link_keys.py)."""

from collections.abc import Mapping
from urllib.parse import quote

from objstore.core.http.headers import environ_key
from objstore.core.info import AccountInfo, ContainerInfo
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, Environ, InfoService, client_path_of
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.iam.service import IDENTITIES, IdentityService
from objstore.proxy.authz.link_keys import AUTHORS, LinkHolders, holder_of
from objstore.proxy.server.handlers.grantees import is_of_client


def note_key_authors(environ: Environ, kind: str) -> Response | None:
    """Makes the owner who sets a key its author. Returns a response if that fails. kind: account or container.

    A personal key stands for the stored one and its author, so a client can send back what it has read, or move it to
    the second place in a rotation.
    """
    given = {name: key for name in AUTHORS if (key := environ_key(f"x-{kind}-meta-{name}")) in environ}
    if not given or not (sources := _sources(environ)):
        return None
    holder, path = holder_of(environ), client_path_of(environ)
    assert path is not None and path.account is not None
    infos: InfoService = environ[INFO]
    if path.container is None:
        info: AccountInfo | ContainerInfo = infos.account(environ, path.account)
    else:
        info = infos.container(environ, path.account, path.container)
    stored = {_personal_key(sources, holder, info.meta[name]): name for name in AUTHORS if info.meta.get(name)}
    try:
        is_known = any(source.link_holder(holder) for source in sources)
    except UserDirectoryUnavailable:
        return page(HTTPStatus.SERVICE_UNAVAILABLE, "The user directory is unavailable. Try again later.")
    for name, key in given.items():
        author = quote(holder) if is_known and environ[key] else ""
        if (original := stored.get(environ[key])) is not None:
            environ[key], author = info.meta[original], info.sysmeta.get(AUTHORS[original], "")
        environ[environ_key(f"x-{kind}-sysmeta-{AUTHORS[name]}")] = author
    return None


def show_personal_keys(environ: Environ, kind: str, headers: dict[str, str]) -> None:
    """Replaces each key in a response by the caller's personal one, unless the caller is its author."""
    for name, header in _keys_in(headers, kind).items():
        holder = holder_of(environ)
        if headers.get(f"x-{kind}-sysmeta-{AUTHORS[name]}") != quote(holder):
            headers[header] = _personal_key(_sources(environ), holder, headers[header]) or headers[header]


def _keys_in(headers: Mapping[str, str], kind: str) -> dict[str, str]:
    return {name: header for name in AUTHORS if headers.get(header := f"x-{kind}-meta-{name}")}


def _personal_key(sources: list[LinkHolders], holder: str, stored: str) -> str | None:
    found = (key for source in sources for key in source.personal_keys(holder, stored.encode("latin-1")))
    return next((key.decode() for key in found), None)


def _sources(environ: Environ) -> list[LinkHolders]:
    identities: IdentityService | None = environ.get(IDENTITIES)
    return identities.link_holders() if identities is not None and is_of_client(environ) else []
