"""The certificate that `--tls-self-signed` creates for the proxy and the console, in DIR/etc/tls.

    ca.crt            a private certificate authority, valid for ten years; clients trust it
    ca.key            the keys of authorities, each with its certificate; only the ring coordinator has this file
    cluster-ca.key    the same without `names`, where ca.key may be a file of the operator
    server.crt        the server's certificate, valid for one year, followed by ca.crt
    server.key        its key
    issued.crt        that certificate and its successors until the authority expires, which are signed in advance
    names             the host names and addresses of --tls-names, one per line

The authority lets the server's certificate be renewed, or reissued for a new address, without any change to clients.
The coordinator signs for the other nodes (cluster/agent/authority.py), so that clients trust one file for all of them.
A renewal keeps the key, so it replaces a single file and no reader sees a mismatched pair. Every change locks the
folder, because the proxy, the agent and commands all make them.
"""

import ipaddress
import re
import socket
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from objstore.cluster.local.tls_authority import (
    TlsAuthority,
    authorities_in,
    authorities_text,
    certificates_in,
    certificates_text,
    is_fresh,
    is_issued_by,
    key_text,
    keys_in,
    names_of,
    new_key,
)
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.server_certificate import is_ip_address

_DNS_NAME = re.compile(r"(\*\.)?[a-z0-9_]([a-z0-9_-]{0,62})(\.[a-z0-9_][a-z0-9_-]{0,62})*")
_NAME_LENGTH_MAX = 253
_LOCK_S = 15.0
"""The lock is held during a request to the coordinator."""


@dataclass(frozen=True, slots=True)
class SigningRequest:
    """A node's request for certificates.

    authority: Its ca.crt, or "".
    may_switch: Whether another authority may sign if the key of that one is missing. Clients would have to be told.
    """

    key: ec.EllipticCurvePublicKey
    names: tuple[str, ...]
    authority: str
    may_switch: bool


Signer = Callable[[SigningRequest], str]
"""Returns the result of sign() on the coordinator."""


@dataclass(frozen=True, slots=True)
class SelfSignedFiles:
    """The files in `directory`, which is DIR/etc/tls."""

    directory: Path

    @classmethod
    def in_etc(cls, etc: Path) -> SelfSignedFiles:
        return cls(etc / "tls")

    @property
    def authority(self) -> Path:
        return self.directory / "ca.crt"

    @property
    def certificate(self) -> Path:
        return self.directory / "server.crt"

    @property
    def key(self) -> Path:
        return self.directory / "server.key"

    @property
    def authority_key(self) -> Path:
        return self.directory / "ca.key"

    @property
    def cluster_authority_key(self) -> Path:
        return self.directory / "cluster-ca.key"

    @property
    def issued(self) -> Path:
        return self.directory / "issued.crt"

    @property
    def names(self) -> Path:
        return self.directory / "names"

    def authority_keys(self) -> list[Path]:
        """Returns the existing files with keys of authorities, except for any that the operator has put there."""
        own = [self.authority_key] if presence.exists(self.names) else []
        return [path for path in (*own, self.cluster_authority_key) if presence.exists(path)]

    def is_used_as(self, cert_file: str) -> bool:
        """Returns whether a cert_file setting names this certificate, and not one that the operator has put there."""
        return Path(cert_file).resolve() == self.certificate.resolve() and presence.exists(self.names)


def normalized_name(text: str) -> str:
    """Returns a host name or an IP address as a certificate spells it. Raises ValueError."""
    if is_ip_address(text.strip("[]")):
        return str(ipaddress.ip_address(text.strip("[]").partition("%")[0]))
    name = text.rstrip(".").encode("idna").decode().lower()
    if len(name) > _NAME_LENGTH_MAX or not _DNS_NAME.fullmatch(name):
        raise ValueError(text)
    return name


def set_names(files: SelfSignedFiles, names: Sequence[str] | None, fs: Fs) -> None:
    """Stores the additional names, or keeps the stored ones if `names` is None. Raises OSError."""
    files.directory.mkdir(exist_ok=True)
    if names is not None or not presence.exists(files.names):
        fs.replace_file(str(files.names), "".join(f"{name}\n" for name in names or ()).encode())


def shared_files(files: SelfSignedFiles) -> dict[str, str]:
    """Returns ca.crt and the names, with which a new node requests certificates that the same clients accept.

    Raises OSError.
    """
    return {path.name: path.read_text(encoding="latin-1") for path in (files.authority, files.names)}


def adopt_files(files: SelfSignedFiles, shared: Mapping[str, str], fs: Fs) -> None:
    """Stores the result of another node's shared_files(), which may be empty. Raises OSError."""
    set_names(files, None, fs)
    for path in (path for path in (files.authority, files.names) if path.name in shared):
        fs.replace_file(str(path), shared[path.name].encode("latin-1", "replace"), 0o644)


def renew(files: SelfSignedFiles, bind_ip: str, now: datetime, fs: Fs, signer: Signer | None = None) -> bool:
    """Installs a certificate that has all names and is far from expiry, and returns whether it has changed.

    signer: Signs if this node lacks the key of its authority. With None, the node may create an authority.
    A node leaves its authority only if it has no certificate for the operator's names, and not for a new address.
    Raises OSError, LockTimeout or the errors of the signer, after it has installed the best certificate that it has.
    """
    with _locked(files, fs):
        required = _names(files.names.read_text(errors="replace").split())
        names, key = _names([*required, *_machine_names(bind_ip)]), _server_key(files, fs).public_key()
        is_changed = _install(files, key, now, fs)
        covered = {name for each in _usable(files, files.issued, key, now)[:1] for name in names_of(each)}
        # Names that are no longer needed are dropped when the next certificate is due.
        if covered == set(names) or (covered > set(names) and not is_changed):
            return is_changed
        may_switch = not any(names_of(each) >= set(required) for each in _usable(files, files.certificate, key, now))
        request = SigningRequest(key, tuple(names), _text(files.authority), may_switch)
        if signer is None:
            signed = _sign(files, request, now, fs)
        else:
            signed = _sign(files, replace(request, may_switch=False), now, fs) or signer(request)
        if chain := certificates_in(signed):
            fs.replace_file(str(files.issued), certificates_text(chain[1:]).encode())
            fs.update_file(str(files.authority), certificates_text(chain[:1]).encode())
        return _install(files, key, now, fs) or is_changed


def can_serve(files: SelfSignedFiles, now: datetime) -> bool:
    """Returns whether the node has a certificate for its key that has not expired. Raises OSError."""
    keys = [key.public_key() for key in keys_in(_text(files.key))]
    found = certificates_in(_text(files.certificate))[:1]
    return any(each.public_key() in keys and now < each.not_valid_after_utc for each in found)


def sign(files: SelfSignedFiles, request: SigningRequest, now: datetime, fs: Fs) -> str:
    """Returns an authority and its certificates for another node in PEM, or "" if no authority may sign them.

    Raises OSError or LockTimeout, as do the next two functions.
    """
    with _locked(files, fs):
        return _sign(files, request, now, fs)


def add_authorities(files: SelfSignedFiles, text: str, fs: Fs) -> None:
    """Durably stores the keys that another node gives up."""
    with _locked(files, fs):
        held = _authorities(files)
        if new := [each for each in authorities_in(text) if each not in held]:
            _store_authorities(files, [*held, *new], fs)


def give_up_authorities(files: SelfSignedFiles, send: Callable[[str], None], fs: Fs) -> None:
    """Deletes the keys of authorities after `send` has returned.

    The lock spans both steps. If the keys came back in between, as after two handovers, both nodes would delete them.
    """
    with _locked(files, fs):
        send(authorities_text(_authorities(files)))
        for path in files.authority_keys():
            fs.unlink(str(path))
        fs.sync_directory(str(files.directory))


def lacks_authority_key(files: SelfSignedFiles) -> bool:
    """Returns whether the node has a self-signed authority for which it cannot sign. Raises OSError."""
    own = certificates_in(_text(files.authority)) if presence.exists(files.names) else []
    return bool(own) and all(each.certificate != own[0] for each in _authorities(files))


@contextmanager
def _locked(files: SelfSignedFiles, fs: Fs) -> Iterator[None]:
    fs.make_directories(str(files.directory))
    with fs.lock_directory(str(files.directory), _LOCK_S):
        yield


def _sign(files: SelfSignedFiles, request: SigningRequest, now: datetime, fs: Fs) -> str:
    held = _authorities(files)
    fresh = {each.certificate: each for each in held if is_fresh(each.certificate, now)}
    choices = certificates_in(request.authority)
    if request.may_switch:
        choices += [*certificates_in(_text(files.authority)), *fresh]
    authority = next((fresh[each] for each in choices if each in fresh), None)
    if authority is None:
        if not request.may_switch:
            return ""
        authority = TlsAuthority.new(now)
        _store_authorities(files, [authority, *held], fs)
    return certificates_text([authority.certificate, *authority.issue(request.names, request.key, now)])


def _authorities(files: SelfSignedFiles) -> list[TlsAuthority]:
    # Before release 0.7, the certificate was only in ca.crt.
    own = certificates_text(certificates_in(_text(files.authority)))
    return list(dict.fromkeys(each for path in files.authority_keys() for each in authorities_in(_text(path) + own)))


def _store_authorities(files: SelfSignedFiles, authorities: Sequence[TlsAuthority], fs: Fs) -> None:
    path = files.authority_key if presence.exists(files.names) else files.cluster_authority_key
    fs.replace_file(str(path), authorities_text(authorities).encode(), mode=0o600)


def _install(files: SelfSignedFiles, key: ec.EllipticCurvePublicKey, now: datetime, fs: Fs) -> bool:
    """Copies the certificate for the present time from issued.crt, and returns whether server.crt has changed."""
    usable = _usable(files, files.issued, key, now)
    text = certificates_text([*usable[:1], *certificates_in(_text(files.authority))])
    if is_outdated := bool(usable) and text != _text(files.certificate):
        fs.replace_file(str(files.certificate), text.encode())
    return is_outdated


def _usable(
    files: SelfSignedFiles, path: Path, key: ec.EllipticCurvePublicKey, now: datetime
) -> list[x509.Certificate]:
    """Returns the certificates in a file that belong to the key and to ca.crt, and need no renewal."""
    found = [each for each in certificates_in(_text(path)) if each.public_key() == key and is_fresh(each, now)]
    authorities = certificates_in(_text(files.authority))
    return [each for each in found if any(is_issued_by(each, authority) for authority in authorities)]


def _server_key(files: SelfSignedFiles, fs: Fs) -> ec.EllipticCurvePrivateKey:
    """Returns the server's key, which is created if it is missing or damaged."""
    if keys := keys_in(_text(files.key)):
        return keys[0]
    fs.replace_file(str(files.key), key_text(key := new_key()).encode(), mode=0o600)
    return key


def _text(path: Path) -> str:
    try:
        return path.read_text(encoding="ascii", errors="ignore")
    except FileNotFoundError:
        return ""


def _machine_names(bind_ip: str) -> list[str]:
    return ["localhost", socket.gethostname(), "127.0.0.1", "::1", *sorted(local_addresses(bind_ip))]


def _names(candidates: Iterable[str]) -> list[str]:
    """Returns the valid names, without duplicates. The kernel accepts host names that a certificate cannot hold."""
    names = []
    for candidate in candidates:
        with suppress(ValueError):
            names.append(normalized_name(candidate))
    return list(dict.fromkeys(names))
