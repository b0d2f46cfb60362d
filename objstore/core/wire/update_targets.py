"""Update targets: the database replicas to which a server must send the row of a change.

An object server gets replicas of the object's container and, if the object expires, of the queue's container. A
container server gets replicas of the account. A caller that sends one change to several servers distributes the targets
among them (proxy/server/write/update_targets.py).

    X-Container-Host         ip:port of each server, separated by commas; an IPv6 address may be in brackets
    X-Container-Device       the drive on each of these servers
    X-Container-Partition    the container's partition

    X-Delete-At-…, X-Account-…    the same for the queue's container and for the account
    X-Delete-At-Container    the name of the queue's container

    X-Container-Root-Db-State          the container's sharding state, as the proxy has cached it
    X-Backend-Quoted-Container-Path    account/container of the shard that gets the row instead, percent-encoded

    X-Objstore-Listed: 0,2   in the response: the container replicas that have stored the row, by their position in
                             X-Container-Host, or "-" for none. Without the header, all have. A write that is repeated
                             with the stored timestamp resends its row and always gets this header. A container server
                             reports the same for the account's replicas (container_change.py).
    X-Backend-Objstore-Again: yes    the write is resent only for its row; if it has been replaced, the server sends
                                     the row of the current version
    X-Backend-Objstore-Row-Timeout: 5    the write fails without its row, so the server waits this many seconds for the
                                         container's replicas, also for those that it would skip as slow
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple, Protocol
from urllib.parse import unquote

from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire.header_values import Header

CONTAINER, QUEUE, ACCOUNT = "x-container", "x-delete-at", "x-account"
SHARDING_STATE = "x-container-root-db-state"
SHARD = "x-backend-quoted-container-path"
QUEUE_CONTAINER = "x-delete-at-container"
LISTED = "x-objstore-listed"
AGAIN = "x-backend-objstore-again"
ROW_TIMEOUT = "x-backend-objstore-row-timeout"
ROW_TIMEOUT_MAX_S = 60.0
NEVER_OF_CLIENTS = frozenset(
    {SHARDING_STATE, QUEUE_CONTAINER}
    | {f"{kind}-{part}" for kind in (CONTAINER, QUEUE, ACCOUNT) for part in ("host", "device", "partition")}
)
"""The proxy drops these headers from client requests, because they would make servers call arbitrary addresses."""
TARGETS_MAX = 32
"""The most replicas that one request may name."""


class UpdateTarget(NamedTuple):
    """A replica of a database: its server's address, its drive and its partition."""

    host: str
    port: int
    device: str
    partition: str

    @property
    def address(self) -> tuple[str, int]:
        return self.host, self.port


class TargetReplica(Protocol):
    """The part of ring.model.Node that this module uses."""

    @property
    def name(self) -> str: ...
    @property
    def address(self) -> tuple[str, int]: ...
    @property
    def replication_address(self) -> tuple[str, int]: ...


def targets_of(nodes: Iterable[TargetReplica], partition: int, *, use_replication: bool = False) -> list[UpdateTarget]:
    return [
        UpdateTarget(*(node.replication_address if use_replication else node.address), node.name, str(partition))
        for node in nodes
    ]


def encode(kind: str, targets: Sequence[UpdateTarget]) -> list[tuple[str, str]]:
    """Returns the headers for targets of one partition. kind is CONTAINER, QUEUE or ACCOUNT."""
    if not targets:
        return []
    return [
        (title(f"{kind}-partition"), targets[0].partition),
        (title(f"{kind}-host"), ",".join([f"{target.host}:{target.port}" for target in targets])),
        (title(f"{kind}-device"), ",".join([target.device for target in targets])),
    ]


def decode(kind: str, header: Header) -> tuple[UpdateTarget, ...]:
    """Parses the targets, of which there are none if the headers are absent. Raises BadRequest if they are invalid."""
    hosts, devices = header(f"{kind}-host"), header(f"{kind}-device")
    return _parsed(kind, hosts, devices, header(f"{kind}-partition")) if hosts or devices else ()


def listed(taken: Iterable[bool]) -> dict[str, str]:
    """Returns the X-Objstore-Listed header, given whether each target, in order, has stored the row."""
    return {LISTED: ",".join([str(position) for position, is_taken in enumerate(taken) if is_taken]) or "-"}


def acknowledged_targets(targets: Sequence[UpdateTarget], headers: Mapping[str, str]) -> list[UpdateTarget]:
    """Returns the targets of a request that have stored the row, according to its response."""
    text = headers.get(LISTED)
    if text is None:
        return list(targets)
    positions = text.split(",")
    return [target for position, target in enumerate(targets) if str(position) in positions]


def of_shard(path: str) -> tuple[str, str]:
    """Returns the header that sends the row to the shard account/container."""
    return title(SHARD), quoted(path)


def row_timeout_s(header: Header) -> float:
    """Returns the value of ROW_TIMEOUT, or 0 if it is absent or invalid."""
    try:
        timeout_s = float(header(ROW_TIMEOUT) or 0)
    except ValueError:
        return 0.0
    return min(timeout_s, ROW_TIMEOUT_MAX_S) if timeout_s > 0 else 0.0


def shard_path(header: Header) -> str | None:
    """Returns the shard that gets the row, as account/container, or None if the container itself gets it."""
    path = unquote(header(SHARD) or "")
    return path if path.count("/") >= 1 and all(path.split("/", 1)) else None


@lru_cache(maxsize=1024)
def _parsed(kind: str, hosts: str | None, devices: str | None, partition: str | None) -> tuple[UpdateTarget, ...]:
    """Parses the headers. The result is cached, because requests for one container repeat the same values."""
    addresses, names = [_address(kind, text) for text in _listed(hosts)], _listed(devices)
    if len(addresses) != len(names) or len(names) > TARGETS_MAX:
        raise BadRequest(f"{kind}-host names {len(addresses)} servers, {kind}-device {len(names)} devices")
    if names and not partition:
        raise BadRequest(f"Missing {kind}-partition header")
    return tuple(
        [UpdateTarget(*address, name, partition or "") for address, name in zip(addresses, names, strict=True)]
    )


def _listed(value: str | None) -> list[str]:
    return [item.strip() for item in (value or "").split(",") if item.strip()]


def _address(kind: str, text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not (port.isascii() and port.isdigit()):
        raise BadRequest(f"{kind}-host {text!r} is not host:port")
    return host.removeprefix("[").removesuffix("]"), int(port)
