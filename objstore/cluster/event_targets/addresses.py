"""The address and credentials of a target: their syntax, and their encryption for the registry.

    http[s]://HOST[:PORT]/PATH
    kafka[s]://[USER@]HOST[:PORT][,HOST[:PORT]...]/TOPIC[?mechanism=SCRAM-SHA-512]
    amqp[s]://[USER@]HOST[:PORT][/VHOST]?exchange=NAME&routing_key=KEY        one of the two is enough
    redis[s]://[USER@]HOST[:PORT][/DB]?stream=KEY                             or ?list=KEY

The registry is stored on the drives, so an address is encrypted with a key that is derived from the secrets in
swift.conf. No message of this module repeats the URL, whose path or query can be a secret.
"""

import json
import re
from dataclasses import asdict, dataclass, field
from urllib.parse import SplitResult, parse_qsl, unquote, urlsplit

from objstore.core.events.targets import EventTarget
from objstore.core.hashing import HashSecrets
from objstore.http.client.service_url import parse_url
from objstore.runtime.sealed_text import opened_text, sealed_text

_KINDS = {"http": "webhook", "kafka": "kafka", "amqp": "amqp", "redis": "redis"}
_OPTIONS = {"kafka": ("mechanism",), "amqp": ("exchange", "routing_key"), "redis": ("stream", "list")}
_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
_is_host = re.compile(r"([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?").fullmatch
_authority = re.compile(r"([^:/?#]+://)([^/?#]*)(.*)", re.DOTALL).fullmatch
_is_topic = re.compile(r"[A-Za-z0-9._-]{1,249}").fullmatch
_PURPOSE = "objstore event targets"


@dataclass(frozen=True, slots=True)
class TargetAddress:
    """Where a target is, and how to log in.

    secret: The token of a webhook, or the password of a broker.
    authorities: The certificates to trust, in PEM format, or "" for those of the system.
    """

    url: str = field(repr=False)
    secret: str = field(default="", repr=False)
    authorities: str = field(default="", repr=False)

    @property
    def parts(self) -> SplitResult:
        """urlsplit() refuses a list of hosts that includes an IPv6 address, so it does not get to see the hosts."""
        found = _authority(self.url)
        return urlsplit(self.url) if found is None else urlsplit(f"{found[1]}host{found[3]}")._replace(netloc=found[2])

    @property
    def kind(self) -> str:
        """The kind of target, or "" for an unknown scheme."""
        scheme = self.parts.scheme
        return _KINDS.get(scheme) or _KINDS.get(scheme.removesuffix("s"), "")

    @property
    def is_tls(self) -> bool:
        return self.parts.scheme not in _KINDS

    @property
    def hosts(self) -> str:
        return self.parts.netloc.rpartition("@")[2]

    @property
    def user(self) -> str:
        return unquote(self.parts.username or "")

    @property
    def path(self) -> str:
        return unquote(self.parts.path.removeprefix("/"))

    @property
    def options(self) -> dict[str, str]:
        return dict(parse_qsl(self.parts.query))

    @property
    def shown(self) -> str:
        """The address for logs and listings. It omits the path and the query of a webhook."""
        return f"{self.parts.scheme}://{self.hosts}" if self.kind == "webhook" else self.url

    def check(self) -> None:
        """Raises ValueError if the address cannot be used."""
        if not self.kind:
            raise ValueError("the URL must begin with http://, kafka://, amqp:// or redis://, or with their TLS forms")
        if self.parts.password is not None:
            raise ValueError("the URL must not contain a password; use --secret-file")
        if self.authorities and not self.is_tls:
            raise ValueError(f"a CA certificate applies only to TLS; use {self.parts.scheme}s://")
        if not self.secret.isprintable() or (self.kind == "webhook" and not self.secret.isascii()):
            raise ValueError("the secret must be one line of printable characters, in ASCII for a webhook")
        if self.kind == "webhook":
            parse_url(self.url)
        else:
            self._check_broker()

    def check_webhook(self) -> None:
        """Like check(), but also refuses the address of a broker."""
        if self.kind != "webhook":
            raise ValueError("expected an http:// or https:// URL")
        self.check()

    def _check_broker(self) -> None:
        kind, options = self.kind, self.options
        hosts = self.hosts.split(",") if kind == "kafka" else [self.hosts]
        if not all(_is_host(host) and urlsplit(f"//{host}").port != 0 for host in hosts):
            raise ValueError(f"expected HOST or HOST:PORT after {self.parts.scheme}://")
        if unknown := sorted(options.keys() - _OPTIONS[kind]):
            raise ValueError(f"{kind} has no option {unknown[0]!r}; it has {' and '.join(_OPTIONS[kind])}")
        if kind != "redis" and bool(self.user) != bool(self.secret):
            raise ValueError("a login needs both USER@ in the URL and --secret-file")
        if kind == "kafka" and not _is_topic(self.path):
            raise ValueError("expected a topic, as in kafka://HOST:9092/TOPIC")
        if options.get("mechanism", "PLAIN").upper() not in _MECHANISMS:
            raise ValueError(f"mechanism must be one of {', '.join(_MECHANISMS)}")
        if kind == "amqp" and not options:
            raise ValueError("expected ?routing_key=QUEUE, or ?exchange=NAME with an optional routing_key")
        if kind == "redis" and (len(options) != 1 or not re.fullmatch(r"[0-9]{0,5}", self.path)):
            raise ValueError("expected redis://HOST[:PORT][/DB] with either ?stream=KEY or ?list=KEY")


def seal(name: str, address: TargetAddress, secrets: HashSecrets) -> str:
    """Encrypts the address of the target with this name."""
    return sealed_text(secrets, _PURPOSE, json.dumps(asdict(address)), name)


def unseal(target: EventTarget, secrets: HashSecrets) -> TargetAddress:
    """Decrypts a target's address. Raises ValueError."""
    try:
        plain = opened_text(secrets, _PURPOSE, target.sealed, target.name)
    except ValueError:
        raise ValueError("the address was not encrypted with this cluster's swift.conf; add the target again") from None
    return TargetAddress(**json.loads(plain))
