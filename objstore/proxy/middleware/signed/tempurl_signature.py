r"""Pure functions for the parameters, the signed message and the download file name of a temporary URL.

    METHOD\nexpires\npath                    the percent-decoded path, /v1/account/container/object
    METHOD\nexpires\nprefix:path             with temp_url_prefix; the path ends with the prefix
    ip=range\n…                              precedes either form, with temp_url_ip_range

A HEAD request may also use a URL that was signed for GET, PUT or POST.
"""

import calendar
import ipaddress
import time
from collections.abc import Mapping
from dataclasses import dataclass
from email.utils import formatdate
from urllib.parse import quote, unquote_plus, urlencode

from objstore.core.names import ClientPath, wsgi_of
from objstore.core.signatures import Signature

_SIGNATURE, _EXPIRES = "temp_url_sig", "temp_url_expires"
_DATES = ("%Y-%m-%dT%H:%M:%SZ", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d")
_ALSO_FOR_HEAD = ("HEAD", "GET", "PUT", "POST")
_SECONDS_AT_MOST = 1 << 40
Network = ipaddress.IPv4Network | ipaddress.IPv6Network
NOT_SIGNED = frozenset({
    "multipart-manifest", "part-number", "heartbeat", "async",  # the structure, upload and deletion of large objects
    "symlink",  # the target of a symlink
    "version-id", "at",  # data other than the current version
    "extract-archive", "bulk-delete",  # many objects instead of one
    "versions", "version_marker", "format", "limit", "prefix", "delimiter", "end_marker", "path", "reverse",  # listings
})  # fmt: skip
"""The API parameters that a signature does not cover. The holder of a URL could append them to read or change something
other than what was signed. `marker` is allowed, because staticweb listings need it for paging."""


@dataclass(frozen=True, slots=True)
class TempUrlParameters:
    """The parameters of a temporary URL.

    expires: The expiry in Unix seconds.
    prefix: The prefix of the object names that are covered ('' for all), or None if the URL is for one object.
    ip_range: The address range as it was signed.
    network: The parsed form of ip_range.
    """

    signature: Signature
    expires: int
    prefix: str | None
    ip_range: str | None
    network: Network | None
    filename: str | None
    is_inline: bool

    @classmethod
    def parse(cls, query: Mapping[str, str]) -> TempUrlParameters | None:
        """Parses a request's query parameters. Returns None if they do not form a valid temporary URL."""
        signature = Signature.parse(query.get(_SIGNATURE, ""))
        expires = parse_expiry(query.get(_EXPIRES, ""))
        if signature is None or expires is None:
            return None
        ip_range, network = query.get("temp_url_ip_range"), None
        if ip_range is not None:
            try:
                network = ipaddress.ip_network(ip_range)
            except ValueError:
                return None
        return cls(
            signature,
            expires,
            query.get("temp_url_prefix"),
            ip_range,
            network,
            query.get("filename"),
            "inline" in query,
        )

    def admits(self, address: str) -> bool:
        """Returns whether a client at this address may use the URL."""
        if self.network is None:
            return True
        try:
            found = ipaddress.ip_address(address)
        except ValueError:
            return False
        mapped = getattr(found, "ipv4_mapped", None)
        return (mapped or found) in self.network

    def covers(self, path: ClientPath) -> bool:
        """Returns whether the object name starts with the URL's prefix, if it has one."""
        return self.prefix is None or (path.obj or "").startswith(self.prefix)

    def messages(self, method: str, wsgi_path: str, path: ClientPath) -> list[bytes]:
        """Returns every message whose signature would authorize this request."""
        signed = wsgi_path
        if self.prefix is not None:
            signed = "prefix:" + wsgi_of(f"/{path.version}/{path.account}/{path.container}/{self.prefix}")
        methods = _ALSO_FOR_HEAD if method == "HEAD" else (method,)
        return [_message(each, self.expires, signed, self.ip_range) for each in methods]


def _message(method: str, expires: int, signed: str, ip_range: str | None) -> bytes:
    """Returns the message to sign. `signed` is a WSGI string."""
    ip = f"ip={ip_range}\n" if ip_range is not None else ""
    return f"{ip}{method}\n{expires}\n{signed}".encode("latin-1", "replace")


def signed_query(
    method: str,
    path: str,
    expires: int,
    key: str,
    algorithm: str,
    *,
    prefix: str | None = None,
    ip_range: str | None = None,
) -> str:
    """Returns the query string of a temporary URL.

    path: /v1/account/container/object as text or, with `prefix`, the path that ends with the prefix.
    """
    signed = wsgi_of(path if prefix is None else f"prefix:{path}")
    signature = Signature.of(_message(method, expires, signed, ip_range), key.encode(), algorithm)
    pairs = {_SIGNATURE: signature.text, _EXPIRES: str(expires)}
    if prefix is not None:
        pairs["temp_url_prefix"] = prefix
    if ip_range is not None:
        pairs["temp_url_ip_range"] = ip_range
    return urlencode(pairs)


def signed_part(query: str) -> str:
    """Returns a query string without the parameters that a signature does not cover."""
    return "&".join(part for part in query.split("&") if unquote_plus(part.partition("=")[0]) not in NOT_SIGNED)


def has_temp_url_parameters(query: Mapping[str, str]) -> bool:
    """Returns whether the request presents a temporary URL. Such a request is refused if the URL is not valid."""
    return _SIGNATURE in query or _EXPIRES in query


def parse_expiry(text: str) -> int | None:
    """Parses a number or a UTC date as Unix seconds. Returns None for 0 and for anything else."""
    if text.isascii() and text.isdigit() and len(text) <= 13:
        return int(text) if 0 < int(text) < _SECONDS_AT_MOST else None
    for form in _DATES:
        try:
            return calendar.timegm(time.strptime(text, form))
        except ValueError, OverflowError:
            continue
    return None


def disposition(link: TempUrlParameters, name: str, headers: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """Returns the response headers of a read with Content-Disposition and Expires set for the temporary URL.

    The URL's parameters take precedence over the object's own Content-Disposition. Without either, the object is
    downloaded under the last component of its name.
    """
    stored = next((value for key, value in headers if key.lower() == "content-disposition"), None)
    if link.is_inline:
        value = "inline" + (f"; {_file_name(link.filename)}" if link.filename else "")
    elif link.filename:
        value = f"attachment; {_file_name(link.filename)}"
    elif stored:
        value = stored
    else:
        value = f"attachment; {_file_name(name.rstrip('/').rpartition('/')[2])}"
    kept = [pair for pair in headers if pair[0].lower() not in ("content-disposition", "expires")]
    return [*kept, ("Content-Disposition", value), ("Expires", formatdate(link.expires, usegmt=True))]


def _file_name(name: str) -> str:
    """Returns `filename` for old browsers and `filename*` (RFC 6266), quoted so that no name can end the header."""
    encoded = name.encode("utf-8", "surrogateescape")
    return f"filename=\"{quote(encoded, safe=' /')}\"; filename*=UTF-8''{quote(encoded)}"
