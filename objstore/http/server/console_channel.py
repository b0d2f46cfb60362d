"""The header in which the browser console tells the proxy on whose behalf it forwards a request.

    X-Objstore-Console: KEY SCHEME ADDRESS TLS-VERSION

A supervisor that runs both servers creates the key before it forks them, so the key is in no file. The proxy cannot
simply trust loopback connections, because any local process, or a gateway that passes headers on, could then choose the
address that policies and login throttling see.
"""

import hmac
import secrets
from dataclasses import dataclass

from objstore.http.protocol.head import HeadError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import TLS_VERSION, Environ
from objstore.runtime.net.listen import Address

HEADER = "X-Objstore-Console"
ENVIRON_KEY = "HTTP_X_OBJSTORE_CONSOLE"
_OF_CLIENT = ("wsgi.url_scheme", "REMOTE_ADDR", TLS_VERSION)


@dataclass(frozen=True, slots=True)
class ConsoleChannel:
    """The secret that a console shares with its proxy."""

    key: str

    def header_for(self, environ: Environ) -> tuple[str, str]:
        """Returns the header that describes the client of a request to the console."""
        return HEADER, " ".join([self.key, *(environ.get(name, "") for name in _OF_CLIENT)])

    def client_of(self, value: str) -> dict[str, str]:
        """Returns the environ entries of the client in a header. An unknown address or TLS version is "".

        Raises HeadError (503) for another key, which a console has while an upgrade replaces the processes.
        """
        key, _, client = value.partition(" ")
        if not hmac.compare_digest(key.encode(errors="replace"), self.key.encode()):
            raise HeadError(HTTPStatus.SERVICE_UNAVAILABLE, f"{HEADER} is not from this proxy's console")
        return dict.fromkeys(_OF_CLIENT, "") | dict(zip(_OF_CLIENT, client.split(" "), strict=False))


_channels: dict[Address, ConsoleChannel] = {}


def configure(proxy: Address, *, is_open: bool) -> None:
    """Opens or closes the channel to the proxy at this address. Call it before the fork. A reload keeps the key."""
    if is_open:
        _channels.setdefault(proxy, ConsoleChannel(secrets.token_hex(32)))
    else:
        _channels.pop(proxy, None)


def channel_to(proxy: Address) -> ConsoleChannel | None:
    """Returns the channel to a proxy, or None unless this process's supervisor runs both that proxy and a console."""
    return _channels.get(proxy)
