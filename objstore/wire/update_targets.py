"""Where rows are to be sent: the databases that list what a server is asked to change.

An object server gets the replicas of the object's container, and of the queue's container for an object that expires; a
container server those of the account. Whoever asks several servers for the same change deals the replicas out among
them (proxy/targets.py).

    X-Container-Host         ip:port of each server, joined by commas; an IPv6 address may stand in brackets
    X-Container-Device       its device, as many
    X-Container-Partition    of the container in its ring
    X-Delete-At-…, X-Account-…    the same of the queue's container, and of the account
    X-Delete-At-Container    the name of the queue's container

    X-Container-Root-Db-State          sharding state of the container, as the proxy knows it
    X-Backend-Quoted-Container-Path    account/container of the shard that gets the row instead, percent-encoded
    X-Backend-Container-Path           the same as it is, from older proxies

    X-Objstore-Container-…, X-Objstore-Delete-At-…    in the footers of a PUT: replicas that a server was to send the
                                                      row to which fell away in the middle of the body

    X-Objstore-Listed: 0,2   in the answer: which of the container's replicas have taken the row, by their position in
                             X-Container-Host; "-" for none. Without it all have. A write that comes again, with the
                             timestamp that is stored, has its row sent again, and this header in any case. A container
                             server says the same of the account's replicas (container_change.py)
    X-Backend-Objstore-Again: yes    the write is sent for its row alone: where it was replaced, that of what is there
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple, Protocol
from urllib.parse import unquote

from objstore.core.errors import BadRequest
from objstore.core.headers import title
from objstore.core.names import quoted, text_of
from objstore.wire.header_values import Header

CONTAINER, QUEUE, ACCOUNT = "x-container", "x-delete-at", "x-account"
SHARDING_STATE = "x-container-root-db-state"
_SHARD = "x-backend-quoted-container-path"
QUEUE_CONTAINER = "x-delete-at-container"
FOOTERS = {CONTAINER: "x-objstore-container", QUEUE: "x-objstore-delete-at"}
"""How the headers of each kind are named in footers."""
LISTED = "x-objstore-listed"
AGAIN = "x-backend-objstore-again"
NEVER_OF_CLIENTS = frozenset(
    {SHARDING_STATE, QUEUE_CONTAINER}
    | {f"{kind}-{part}" for kind in (CONTAINER, QUEUE, ACCOUNT) for part in ("host", "device", "partition")}
)
"""They would have servers call addresses of a client's choice: the proxy drops them."""
TARGETS_MAX = 32
"""Replicas that one request may name."""


class Target(NamedTuple):
    """A replica of a database: its server, and where it lies there."""

    host: str
    port: int
    device: str
    partition: str

    @property
    def address(self) -> tuple[str, int]:
        return self.host, self.port


class Node(Protocol):
    """ring.model.Node, as far as it is used here."""

    @property
    def name(self) -> str: ...
    @property
    def address(self) -> tuple[str, int]: ...
    @property
    def replication_address(self) -> tuple[str, int]: ...


def targets_of(nodes: Iterable[Node], partition: int, *, use_replication: bool = False) -> list[Target]:
    return [
        Target(*(node.replication_address if use_replication else node.address), node.name, str(partition))
        for node in nodes
    ]


def encode(kind: str, targets: Sequence[Target]) -> list[tuple[str, str]]:
    """kind: CONTAINER, QUEUE or ACCOUNT, or its name in footers. targets: of one partition."""
    if not targets:
        return []
    return [
        (title(f"{kind}-partition"), targets[0].partition),
        (title(f"{kind}-host"), ",".join([f"{target.host}:{target.port}" for target in targets])),
        (title(f"{kind}-device"), ",".join([target.device for target in targets])),
    ]


def decode(kind: str, header: Header) -> tuple[Target, ...]:
    """None when there is no such header. Raises BadRequest when they make no sense."""
    hosts, devices = header(f"{kind}-host"), header(f"{kind}-device")
    return _parsed(kind, hosts, devices, header(f"{kind}-partition")) if hosts or devices else ()


def listed(taken: Iterable[bool]) -> dict[str, str]:
    """The header for that. taken: of each replica, in order."""
    return {LISTED: ",".join([str(position) for position, is_taken in enumerate(taken) if is_taken]) or "-"}


def taken_of(targets: Sequence[Target], headers: Mapping[str, str]) -> list[Target]:
    """Those of the targets of a request that have the row, by the answer to it."""
    text = headers.get(LISTED)
    if text is None:
        return list(targets)
    positions = text.split(",")
    return [target for position, target in enumerate(targets) if str(position) in positions]


def of_shard(path: str) -> tuple[str, str]:
    """The header that sends the row to the shard account/container."""
    return title(_SHARD), quoted(path)


def shard_path(header: Header) -> str | None:
    """account/container of the shard that gets the row; None: the container itself does."""
    quoted_path = header(_SHARD)
    if quoted_path is not None:
        path = unquote(quoted_path)
    else:
        raw = header("x-backend-container-path")
        if raw is None:
            return None
        path = text_of(raw)
    return path if path.count("/") >= 1 and all(path.split("/", 1)) else None


@lru_cache(maxsize=1024)
def _parsed(kind: str, hosts: str | None, devices: str | None, partition: str | None) -> tuple[Target, ...]:
    """The requests of one container say the same again and again."""
    addresses, names = [_address(kind, text) for text in _listed(hosts)], _listed(devices)
    if len(addresses) != len(names) or len(names) > TARGETS_MAX:
        raise BadRequest(f"{kind}-host names {len(addresses)} servers, {kind}-device {len(names)} devices")
    if names and not partition:
        raise BadRequest(f"Missing {kind}-partition header")
    return tuple([Target(*address, name, partition or "") for address, name in zip(addresses, names, strict=True)])


def _listed(value: str | None) -> list[str]:
    return [item.strip() for item in (value or "").split(",") if item.strip()]


def _address(kind: str, text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not (port.isascii() and port.isdigit()):
        raise BadRequest(f"{kind}-host {text!r} is not host:port")
    return host.removeprefix("[").removesuffix("]"), int(port)
