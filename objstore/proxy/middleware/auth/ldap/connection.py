"""LDAP connections that run ldap3 over green streams. No other module imports ldap3.

ldap3's own sockets would block every request of a worker, so the library is only used to encode and decode messages. A
connection waits in its green thread, has a deadline for every response, verifies TLS as http/transport/tls.py does, and
limits the size of a response. Referrals are not followed, so a directory cannot redirect a password to another server.
"""

import ssl
import warnings
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from objstore.http.client.dial import Route, start_tls
from objstore.http.client.errors import PeerError
from objstore.http.transport.stream import PlainStream, Stream
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.runtime.green import TimedOut, monotonic

with warnings.catch_warnings():
    # ldap3 2.9 uses deprecated names of pyasn1.
    warnings.simplefilter("ignore", DeprecationWarning)
    import ldap3
    from ldap3.core.exceptions import LDAPException
    from ldap3.operation.search import parse_filter
    from ldap3.strategy.sync import SyncStrategy
    from ldap3.utils.conv import escape_filter_chars


_RESPONSE_BYTES = 4 << 20
_START_TLS = "1.3.6.1.4.1.1466.20037"
_SUCCESS, _SIZE_LIMIT = 0, 4
_NO_SUCH_OBJECT = 32
_REFUSED = frozenset({19, 32, 34, 48, 49, 50, 53})
"""The bind results that concern the user (RFC 4511 appendix A): constraint violation (locked), no such object, invalid
DN, no password set, wrong password, insufficient access, and unwilling to perform. Any other result is a failure of the
directory."""


class LdapUnavailable(UserDirectoryUnavailable):
    """The directory did not return a usable response, so the state of the user is unknown."""


@dataclass(frozen=True, slots=True)
class LdapServer:
    """The address and connection options of a directory.

    tls: None only if the operator allows plaintext passwords.
    starts_tls: Connect to the plaintext port and send StartTLS before anything else.
    """

    host: str
    port: int
    tls: ssl.SSLContext | None
    starts_tls: bool
    connect_timeout_s: float
    timeout_s: float

    def __str__(self) -> str:
        return f"ldap server {self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class LdapEntry:
    """A directory entry. `attributes` maps lower-case names to text values; non-UTF-8 values are in hexadecimal."""

    dn: str
    attributes: dict[str, tuple[str, ...]] = field(default_factory=dict)


def escaped(text: str) -> str:
    """Escapes a value for use in a search filter (RFC 4515)."""
    return str(escape_filter_chars(text))


def and_filter(first: str, second: str) -> str:
    """Combines two filters with AND. Either may lack its outer parentheses, which ldap3 lets users omit."""
    return "(&" + "".join(part if part.startswith("(") else f"({part})" for part in (first, second)) + ")"


def check_filter(text: str) -> None:
    """Raises ValueError if the text is not a valid search filter."""
    try:
        parse_filter(text, None, True, False, None, False)
    except LDAPException as error:
        raise ValueError(str(error)) from None


class LdapConnection:
    """A connection to a directory, used by one green thread at a time. Call close() after LdapUnavailable.

    idle_since_s: Set by the pool that keeps the connection between uses.
    """

    idle_since_s = 0.0

    def __init__(self, server: LdapServer) -> None:
        """Connects, with TLS if it is configured. Raises LdapUnavailable."""
        self._server = server
        self._ldap = ldap3.Connection(
            ldap3.Server(server.host, server.port, get_info=ldap3.NONE),
            auto_referrals=False,
            auto_range=False,
            check_names=False,
        )
        _install(self._ldap, server)
        try:
            self._run(self._ldap.open)
            if server.starts_tls:
                self._start_tls()
        except BaseException:
            self.close()
            raise

    def bind(self, dn: str, password: str) -> bool:
        """Binds as `dn` and returns whether the password was accepted. Raises LdapUnavailable.

        An empty password is always rejected, because a directory would accept it as an unauthenticated bind (RFC 4513
        5.1.2).
        """
        if not dn or not password:
            return False
        simple = {"authentication": ldap3.SIMPLE, "read_server_info": False}
        self._run(lambda: self._ldap.rebind(dn, password.encode(), **simple))
        code = self._ldap.result["result"]
        # The library would otherwise retain the password.
        self._ldap.password = None
        if code != _SUCCESS and code not in _REFUSED:
            raise LdapUnavailable(f"{self._server}: a bind failed with {self._ldap.result['description']}")
        return bool(code == _SUCCESS)

    def search(self, base: str, filter_: str, attributes: Sequence[str], at_most: int) -> list[LdapEntry]:
        """Returns the entries below `base`, or at_most + 1 of them if there are more. Raises LdapUnavailable."""
        self._run(
            lambda: self._ldap.search(
                base,
                filter_,
                ldap3.SUBTREE,
                attributes=list(attributes),
                size_limit=at_most + 1,
                time_limit=max(1, int(self._server.timeout_s)),
            )
        )
        code = self._ldap.result["result"]
        if code not in (_SUCCESS, _SIZE_LIMIT, _NO_SUCH_OBJECT):
            raise LdapUnavailable(
                f"{self._server}: a search below {base!r} ended with {self._ldap.result['description']}"
            )
        found = [_entry(item) for item in self._ldap.response or () if item.get("type") == "searchResEntry"]
        if code == _SIZE_LIMIT and len(found) <= at_most:
            raise LdapUnavailable(f"{self._server}: truncated a search below {base!r} after {len(found)} entries")
        return found[: at_most + 1]

    @property
    def is_usable(self) -> bool:
        """Whether the directory has neither closed the connection nor sent unsolicited data."""
        transport = self._ldap.socket
        return transport is not None and transport.stream.is_silent()

    def close(self) -> None:
        self._ldap.strategy.close()

    def _start_tls(self) -> None:
        self._run(lambda: self._ldap.extended(_START_TLS))
        if self._ldap.result["result"] != _SUCCESS:
            raise LdapUnavailable(f"{self._server}: refuses StartTLS: {self._ldap.result['description']}")
        self._run(self._ldap.socket.secure)

    def _run(self, call: Any) -> None:
        try:
            call()
        except LDAPException as error:
            detail = str(error) or type(error).__name__
            raise LdapUnavailable(f"{self._server}: {detail}") from None
        except (PeerError, OSError) as error:
            raise LdapUnavailable(f"{self._server}: {error}") from None
        except TimedOut:
            raise LdapUnavailable(f"{self._server}: no response within {self._server.timeout_s:g} s") from None
        except Exception as error:
            # The library's decoders have no common exception type for a malformed response.
            raise LdapUnavailable(f"{self._server}: malformed response ({type(error).__name__})") from error


def _entry(item: dict[str, Any]) -> LdapEntry:
    return LdapEntry(
        item["dn"],
        {name.lower(): tuple(map(_text, values)) for name, values in item["raw_attributes"].items()},
    )


def _text(value: bytes) -> str:
    try:
        return value.decode()
    except UnicodeError:
        return value.hex()


class _Transport:
    """A socket-like wrapper around a green stream, for ldap3."""

    def __init__(self, server: LdapServer, stream: Stream) -> None:
        self.stream: Any = stream
        self._server = server
        self._left = _RESPONSE_BYTES

    def secure(self) -> None:
        """Starts TLS. Plaintext that follows the StartTLS response is treated as an injection attempt."""
        if not self.stream.is_silent():
            raise OSError("unexpected plaintext data after StartTLS")
        assert isinstance(self.stream, PlainStream) and self._server.tls is not None
        deadline = monotonic() + self._server.timeout_s
        self.stream = start_tls(self.stream, self._server.tls, self._server.host, deadline)

    def sendall(self, data: bytes) -> None:
        self._left = _RESPONSE_BYTES
        self.stream.send(data, self._server.timeout_s)

    def recv(self, size: int) -> bytes:
        data: bytes = self.stream.recv(size, self._server.timeout_s)
        self._left -= len(data)
        if self._left < 0:
            raise OSError(f"the response is larger than {_RESPONSE_BYTES} bytes")
        return data

    def shutdown(self, how: int) -> None:
        """Does nothing, because close() ends the connection."""

    def close(self) -> None:
        self.stream.close()


class _Strategy(SyncStrategy):  # type: ignore[misc]  # ldap3 is untyped
    """ldap3's synchronous strategy, over a connection that this module opens."""

    def __init__(self, connection: Any, server: LdapServer) -> None:
        super().__init__(connection)
        self._to = server

    def open(self, reset_usage: bool = True, read_server_info: bool = True) -> None:
        self._outstanding: dict[int, Any] = {}
        to = self._to
        stream = Route(None if to.starts_tls else to.tls).dial(to.host, to.port, to.connect_timeout_s)
        self.connection.socket = _Transport(to, stream)
        self.connection.closed = False
        self._start_listen()


def _install(connection: Any, server: LdapServer) -> None:
    """Replaces the library's strategy with _Strategy."""
    connection.strategy = strategy = _Strategy(connection, server)
    for name in ("send", "open", "get_response", "post_send_single_response", "post_send_search"):
        setattr(connection, name, getattr(strategy, name))
