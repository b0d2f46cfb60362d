"""Strict parsing of the URLs of services outside the cluster, so that a request goes exactly where it was meant to."""

import re
from dataclasses import dataclass
from urllib.parse import urlsplit

from objstore.runtime.net.listen import format_address

_PORTS = {"http": 80, "https": 443}
_TARGET = re.compile(r"[\x21-\x7e]*")
_NAME = re.compile(r"[0-9A-Za-z._\-]+")
_IPV6 = re.compile(r"[0-9A-Fa-f:.]+")


@dataclass(frozen=True, slots=True)
class ServiceUrl:
    """A parsed URL.

    scheme: http or https.
    host: A name, or an IP address without brackets.
    target: The percent-encoded path and query, as in a request line.
    """

    scheme: str
    host: str
    port: int
    target: str

    @property
    def authority(self) -> str:
        """The value of the Host header. It includes the port unless that is the scheme's default."""
        if self.port != _PORTS[self.scheme]:
            return format_address((self.host, self.port))
        return f"[{self.host}]" if ":" in self.host else self.host

    @property
    def loggable(self) -> str:
        """The URL without its query, which may contain a signature."""
        return f"{self.scheme}://{self.authority}{self.target.partition('?')[0]}"

    def __str__(self) -> str:
        return f"{self.scheme}://{self.authority}{self.target}"


def parse_url(url: str) -> ServiceUrl:
    """Parses a URL. Raises ValueError, which never quotes the URL because it may contain secrets.

    A user name or password is refused because it would end up in logs, and a fragment because no server would see it.
    """
    if _TARGET.fullmatch(url) is None:
        raise ValueError("the URL contains a space or a non-ASCII character; percent-encode it")
    parts = urlsplit(url)
    if parts.scheme not in _PORTS:
        raise ValueError("expected http:// or https://")
    if parts.fragment or "#" in url:
        raise ValueError("the URL must not have a fragment (#...)")
    if "@" in parts.netloc:
        raise ValueError("the URL must not contain a user name or password")
    try:
        host, port = parts.hostname or "", parts.port
    except ValueError:
        raise ValueError("the port is not a number from 1 to 65535") from None
    if (_IPV6 if "[" in parts.netloc else _NAME).fullmatch(host) is None:
        raise ValueError("the URL has no host name or IP address")
    if port == 0 or parts.netloc.endswith(":"):
        raise ValueError("the port is not a number from 1 to 65535")
    query = f"?{parts.query}" if parts.query else ""
    return ServiceUrl(parts.scheme, host, port or _PORTS[parts.scheme], f"{parts.path or '/'}{query}")
