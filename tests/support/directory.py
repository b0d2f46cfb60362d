"""A fake LDAP directory that serves binds and searches on a real socket, with TLS and StartTLS.

Entries have the form {dn: {attribute: [values]}}. Searches support `(a=b)`, `(&…)` and `(|…)`, and ignore case as real
directories do. That covers the queries of the ldapauth filter. test_slapd.py uses a real directory.
"""

import contextlib
import os
import socket
import threading
import warnings
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

with warnings.catch_warnings():
    warnings.simplefilter("ignore", DeprecationWarning)
    from ldap3.protocol import rfc4511
    from ldap3.utils.asn1 import encode

SUCCESS, SIZE_LIMIT, WRONG_PASSWORD, BUSY = 0, 4, 49, 51
_BIND, _SEARCH, _EXTENDED = 0x60, 0x63, 0x77
_AND, _OR, _EQUAL = 0xA0, 0xA1, 0xA3
START_TLS = "1.3.6.1.4.1.1466.20037"

PEOPLE, GROUPS = "ou=people,dc=example", "ou=groups,dc=example"
"""The base DNs of users and groups."""
SERVICE, SERVICE_PASSWORD = "cn=objstore,dc=example", "planted-service-password"
OPTIONS = {
    "user_base": PEOPLE,
    "group_base": GROUPS,
    "bind_dn": SERVICE,
    "bind_password": SERVICE_PASSWORD,
    "start_tls": "no",
    "allow_plaintext": "yes",
    "reseller_admin_group": "swift-admins",
    "reseller_reader_group": "swift-readers",
    "connect_timeout": "20",
    "timeout": "20",
}
"""The options of ldapauth, except ldap_url."""


def person(name: str) -> str:
    """Returns the DN of a user."""
    return f"uid={name},{PEOPLE}"


@dataclass
class FakeDirectory:
    """The state of the fake directory.

    passwords: The passwords, by DN.
    asked: The kind and text of each request.
    result: A result code that overrides all others.
    hold: Awaited before each response.
    injects: Plaintext to send after the response to StartTLS.
    entries_max: The maximum number of entries in a response.
    on_login: Called with the DN after each successful bind of a user.
    """

    entries: dict[str, dict[str, list[str]]] = field(default_factory=dict)
    passwords: dict[str, str] = field(default_factory=dict)
    asked: list[tuple[str, str]] = field(default_factory=list)
    result: int | None = None
    hold: threading.Event | None = None
    injects: bytes = b""
    host: str = ""
    port: int = 0
    connection_count: int = 0
    entries_max: int = 500
    on_login: Callable[[str], object] = lambda dn: None

    def questions(self, kind):
        return [text for what, text in self.asked if what == kind]

    def serve(self, connection, tls, starts_tls):
        with contextlib.ExitStack() as open_:
            open_.callback(lambda: connection.close())
            with contextlib.suppress(OSError):
                if tls is not None and not starts_tls:
                    connection = tls.wrap_socket(connection, server_side=True)
                held = b""
                while data := connection.recv(65536):
                    held += data
                    while (size := _message_size(held)) and len(held) >= size:
                        message, held = held[:size], held[size:]
                        if self.hold is not None:
                            self.hold.wait(60)
                        answers = self._answers(message)
                        if answers is None:
                            return
                        # Evaluated before the response is sent, because the test may clear `asked` as soon as it has
                        # the response.
                        is_secure_next = starts_tls and self.asked[-1] == ("extended", START_TLS) and not self.result
                        connection.sendall(b"".join(answers))
                        if is_secure_next:
                            connection.sendall(self.injects)
                            connection = tls.wrap_socket(connection, server_side=True)

    def _answers(self, message):
        ((_, content),) = _parts(message)
        (_, number), (operation, request), *_ = _parts(content)
        number, fields = int.from_bytes(number, "big"), [value for _, value in _parts(request)]
        if operation == _BIND:
            dn, password = fields[1].decode(), fields[2].decode()
            self.asked.append(("bind", dn))
            # As in real directories, a name without a password is a successful anonymous bind (RFC 4513 5.1.2).
            is_right = not password or self.passwords.get(dn) == password
            if password and is_right and dn in self.entries:
                self.on_login(dn)
            return [_done(number, "bindResponse", rfc4511.BindResponse(), self._code(is_right))]
        if operation == _SEARCH:
            return self._found(number, request)
        if operation == _EXTENDED:
            self.asked.append(("extended", fields[0].decode()))
            return [_done(number, "extendedResp", rfc4511.ExtendedResponse(), self._code(True))]
        return None

    def _code(self, is_right):
        if self.result is not None:
            return self.result
        return SUCCESS if is_right else WRONG_PASSWORD

    def _found(self, number, request):
        (_, base), _, _, (_, size_limit), _, _, filter_, (_, attributes) = _parts(request)
        base, wanted, client_limit = base.decode(), _filter(*filter_), int.from_bytes(size_limit, "big")
        self.asked.append(("search", f"{base} {wanted}"))
        names = [name.decode() for _, name in _parts(attributes)]
        found = [dn for dn, attributes in self.entries.items() if dn.endswith(base) and _matches(wanted, attributes)]
        limit = min(client_limit or self.entries_max, self.entries_max) if self.result is None else 0
        answers = [_entry(number, dn, {name: self.entries[dn].get(name, []) for name in names}) for dn in found[:limit]]
        code = SIZE_LIMIT if self.result is None and len(found) > limit else self._code(True)
        return [*answers, _done(number, "searchResDone", rfc4511.SearchResultDone(), code)]


def _filter(kind, content):
    """Returns (attribute, value) pairs that must all match. An item ("|", pairs) needs only one of its pairs to
    match."""
    if kind == _EQUAL:
        (_, attribute), (_, value) = _parts(content)
        return [(attribute.decode(), value.decode())]
    assert kind in (_AND, _OR), kind
    parts = [part for each in _parts(content) for part in _filter(*each)]
    return parts if kind == _AND else [("|", parts)]


def _matches(wanted, attributes):
    return all(
        any(_matches([part], attributes) for part in value)
        if name == "|"
        else value.lower() in [held.lower() for held in attributes.get(name, ())]
        for name, value in wanted
    )


def _entry(number, dn, attributes):
    entry = rfc4511.SearchResultEntry()
    entry["object"] = dn
    listed = rfc4511.PartialAttributeList()
    for name, values in attributes.items():
        if not values:
            continue
        attribute = rfc4511.PartialAttribute()
        attribute["type"] = name
        texts = rfc4511.Vals()
        for index, value in enumerate(values):
            texts[index] = value
        attribute["vals"] = texts
        listed[len(listed)] = attribute
    entry["attributes"] = listed
    return _message(number, "searchResEntry", entry)


def _done(number, kind, response, code):
    response["resultCode"] = code
    response["matchedDN"] = ""
    response["diagnosticMessage"] = ""
    return _message(number, kind, response)


def _message(number, kind, operation):
    message = rfc4511.LDAPMessage()
    message["messageID"] = number
    message["protocolOp"] = rfc4511.ProtocolOp().setComponentByName(kind, operation)
    return encode(message)


def _parts(data):
    """Yields the tag and content of each BER value. ldap3 cannot decode nested filters."""
    while data:
        size = _message_size(data)
        yield data[0], data[size - _content_size(data) : size]
        data = data[size:]


def _message_size(data):
    """Returns the size of the first message, or 0 if it is incomplete."""
    if len(data) < 2:
        return 0
    head = 2 + (data[1] & 127 if data[1] >= 128 else 0)
    return head + _content_size(data) if len(data) >= head else 0


def _content_size(data):
    return data[1] if data[1] < 128 else int.from_bytes(data[2 : 2 + (data[1] & 127)], "big")


@contextlib.contextmanager
def running_directory(tls=None, *, starts_tls=False, **options) -> Iterator[FakeDirectory]:
    """Runs a directory in native threads, so that it does not depend on the hub of the code under test."""
    directory = FakeDirectory(**options)
    listener = socket.create_server(("127.0.0.1", 0))
    directory.host, directory.port = listener.getsockname()[:2]
    threads: list[threading.Thread] = []
    doors: list[int] = []

    def accept():
        with contextlib.suppress(OSError):
            while True:
                connection, _ = listener.accept()
                directory.connection_count += 1
                # Keep a duplicate descriptor for the shutdown, because wrapping the socket in TLS replaces it.
                doors.append(os.dup(connection.fileno()))
                threads.append(threading.Thread(target=directory.serve, args=(connection, tls, starts_tls)))
                threads[-1].start()

    acceptor = threading.Thread(target=accept)
    acceptor.start()
    try:
        yield directory
    finally:
        with contextlib.suppress(OSError):
            listener.shutdown(socket.SHUT_RDWR)
        acceptor.join(60)
        listener.close()
        for door in doors:
            with socket.socket(fileno=door) as connection, contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        for thread in threads:
            thread.join(60)
