"""Creation of a new cluster in a directory: its secrets, ini files, rings and drive directories.

The files are written to DIR/.init, which is renamed to DIR/etc as the last step. A crash therefore leaves either a
complete cluster or none. An existing cluster is never overwritten.
"""

import base64
import os
import secrets
import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from objstore.backend.consistency.fault_tolerance import database_replicas_for
from objstore.cluster.directory import DEVICE, STORAGE_KINDS, ClusterDirectory
from objstore.cluster.policies.advice import refusal_with_advice
from objstore.cluster.setup import drive_weights, ini_templates, new_rings, port_blocks
from objstore.cluster.setup.ini_templates import Admin
from objstore.cluster.setup.new_rings import NewNode, RingPlan
from objstore.cluster.setup.root_key import KEYMASTER_FILE, ON_REQUEST, new_keymaster_conf
from objstore.cluster.trust.cluster_key import KEY_FILE, ClusterKey, new_key
from objstore.core.policy import ErasureScheme
from objstore.ring.identity.drive_label import read_labels
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.config.processors import usable_cores
from objstore.runtime.config.server import ServerSettings
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.features import OF_NEW_PLACES, OF_PACKED_ENGINE, FileSystemFeature, missing_feature
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import minio_refusal
from objstore.runtime.net.listen import format_address, is_free, listen
from objstore.runtime.random_keys import random_key
from objstore.storage.erasure.library import unavailable_reason

STORAGE_IP = "127.0.0.1"
PROXY_WORKERS = "2" if usable_cores() > 2 else "1"
"""The default number of proxy workers. On two cores, a second one would compete with the storage servers, and halve the
size of write batches."""
_PORT_STEP = 10
_BLOCK_MIN = 11
"""The smallest block that includes the console's port, which is 10 above the proxy's (console_file.py)."""
_PORT_LAST = 65_535
_SECRET_BYTES = 24
_KEY_BYTES = 18


class InitError(Exception):
    """A cluster cannot be created in the directory. The message is one line for the user."""


@dataclass(frozen=True, slots=True)
class PolicyPlan:
    """A storage policy of the new cluster; its index is its position.

    With an `erasure` scheme, `replicas` is its number of fragments.
    """

    name: str
    replicas: float
    erasure: ErasureScheme | None = None


@dataclass(frozen=True, slots=True)
class InitPlan:
    """The options for a new cluster.

    port: The proxy's port. 0 selects a free port, which is then written to the proxy's file.
    base_port: The port at which the search for the nodes' ports begins. 0 selects ports that no other new cluster
    gets (port_blocks.py).
    drives: The name and the data directory of each drive of the only node. If it is empty, the data is stored in DIR.
    has_rsync: Whether the replicators use rsync, which requires a daemon.
    replaces_minio: Whether the cluster gets those of MinIO's behaviours that are safe only in a new one.
    """

    nodes: int = 4
    replicas: float = 3.0
    part_power: int = 10
    ip: str = "127.0.0.1"
    port: int = 8080
    proxy_workers: str = PROXY_WORKERS
    base_port: int = 6200
    policies: tuple[PolicyPlan, ...] = ()
    drives: tuple[tuple[str, Path], ...] = ()
    has_rsync: bool = True
    encrypts_traffic: bool = False
    shares_processes: bool = False
    replaces_minio: bool = False

    @property
    def all_policies(self) -> tuple[PolicyPlan, ...]:
        return self.policies or (PolicyPlan("default", self.replicas),)


def initialise(directory: ClusterDirectory, plan: InitPlan, fs: Fs) -> Admin:
    """Creates a cluster in a directory that has none, and returns its first user. Raises InitError."""
    assert not directory.exists, "never overwrite a cluster"
    check_directory(directory.root, fs)
    check_plan(plan)
    for place in [data for _, data in plan.drives] or [directory.root]:
        check_directory(place, fs, OF_PACKED_ENGINE)
    admin = first_admin()
    draft = directory.root / ".init"
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(mode=0o700)
    try:
        step = _PORT_STEP if plan.base_port else len(STORAGE_KINDS)
        plan = plan if plan.base_port else _with_port_block(plan)
        nodes = list(_nodes(plan, step))
        write_shared(draft, plan, admin)
        check_written(draft)
        rsync = f"rsync://{STORAGE_IP}:{_rsync_port(nodes, step)}" if plan.has_rsync else ""
        write_new(draft / KEY_FILE, ClusterKey(new_key()).text() + "\n", 0o600)
        for node in nodes:
            _write_node(draft, node, rsync)
        write_rings(draft, plan, nodes)
        for node in nodes:
            _make_drives(directory.nodes / node.name, plan, fs)
        draft.chmod(0o755)
        fs.rename_durable(str(draft), str(directory.etc))
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    return admin


def first_admin() -> Admin:
    """Returns the first user, with a new random key."""
    return Admin("admin", "admin", random_key(_KEY_BYTES))


def check_directory(root: Path, fs: Fs, features: Iterable[FileSystemFeature] = OF_NEW_PLACES) -> None:
    """Creates a directory if necessary, and checks that it is writable and has these features. Raises InitError."""
    check_not_minios(root)
    try:
        root.mkdir(mode=0o700, parents=True, exist_ok=True)
        problem = missing_feature(root, features, fs)
    except OSError as error:
        raise InitError(f"{root}: is not a writable directory ({error.strerror})") from None
    if problem:
        raise InitError(problem)


def check_not_minios(path: Path) -> None:
    """Raises InitError if a path is on a drive of MinIO, unless a cluster already has its directory or data there."""
    if refusal := minio_refusal(path):
        with suppress(OSError):
            if (
                presence.is_file(ClusterDirectory(path).swift_conf)
                or read_labels(path)
                or read_labels(path / LINKED_DATA)
            ):
                return
        raise InitError(refusal)


def check_plan(plan: InitPlan) -> None:
    """Raises InitError if a number in the plan is out of range, or if a code or the proxy's port is unavailable."""
    if not 1 <= plan.nodes <= 1000:
        raise InitError(f"--nodes {plan.nodes}: expected 1 to 1000")
    for policy in plan.all_policies:
        if not 1 <= policy.replicas <= 100:
            raise InitError(f"replicas {policy.replicas:g} of policy {policy.name!r}: expected 1 to 100")
        if policy.erasure is not None and (reason := unavailable_reason(policy.erasure)):
            raise InitError(f"policy {policy.name}: {reason}")
    if not 0 < plan.part_power <= 24:
        raise InitError(f"--part-power {plan.part_power}: expected 1 to 24")
    for option, port in (("--port", plan.port), ("--node-port", plan.base_port)):
        if not 0 <= port <= _PORT_LAST - (len(STORAGE_KINDS) if option == "--node-port" else 0):
            raise InitError(f"{option} {port}: expected a port number, or 0 for any free port")
    if plan.port and not is_free((plan.ip, plan.port)):
        raise InitError(
            f"--port {plan.port}: {format_address((plan.ip, plan.port))} is in use or is not a local address"
        )


def _with_port_block(plan: InitPlan) -> InitPlan:
    """Returns the plan with ports from one block: the proxy's, those of the nodes, rsync's and the console's."""
    if not is_free((plan.ip, 0)):
        raise InitError(f"--bind {plan.ip}: is not an address of this machine")
    count = max(_BLOCK_MIN, len(STORAGE_KINDS) * plan.nodes + 3)
    first = port_blocks.take_block(count, {STORAGE_IP, plan.ip})
    if first is None:
        raise InitError(f"no {count} consecutive ports are free from {port_blocks.FIRST} on; use --node-port")
    return replace(plan, port=plan.port or first, base_port=first + 1)


def _nodes(plan: InitPlan, step: int) -> Iterator[NewNode]:
    """Yields the nodes, each with a range of ports that is currently free."""
    port = plan.base_port
    sizes = drive_weights.in_order([data for _, data in plan.drives])
    weights = {name: float(size) for (name, _), size in zip(plan.drives, sizes, strict=True)}
    for number in range(1, plan.nodes + 1):
        port = _first_free(port, step, len(STORAGE_KINDS))
        yield NewNode(f"n{number}", number, STORAGE_IP, port, tuple(weights) or (DEVICE,), weights)
        port += step


def _first_free(start: int, step: int, count: int) -> int:
    for port in range(start, _PORT_LAST - count + 2, step):
        if all(is_free((STORAGE_IP, port + offset)) for offset in range(count)):
            return port
    raise InitError(f"no free ports on {STORAGE_IP}, starting at {start}; use fewer nodes or a lower --node-port")


def _make_drives(devices: Path, plan: InitPlan, fs: Fs) -> None:
    fs.make_directories(str(devices if plan.drives else devices / DEVICE))
    for name, data in plan.drives:
        link = devices / name
        if presence.is_symlink(link):  # An interrupted run has left it.
            link.unlink()
        link.symlink_to(data)
    if plan.drives:
        fs.sync_directory(str(devices))


def write_shared(etc: Path, plan: InitPlan, admin: Admin) -> None:
    """Writes swift.conf and the proxy's file, with new secrets.

    `admin` owns an ordinary account. A second user administers the cluster, so that the keys which applications use for
    their data give no administrative access.
    """
    policy_names = [policy.name for policy in plan.all_policies]
    prefix, suffix = (secrets.token_hex(_SECRET_BYTES) for _ in range(2))
    schemes = [policy.erasure for policy in plan.all_policies]
    text = ini_templates.swift_conf(prefix, suffix, policy_names, plan.encrypts_traffic, schemes)
    if plan.replaces_minio:
        text += ini_templates.MINIO_SWITCHES
    write_new(etc / "swift.conf", text, 0o600)
    fernet_key = base64.urlsafe_b64encode(secrets.token_bytes(32)).decode()
    port = plan.port or free_port(plan.ip)
    operator = {"user_cluster_admin": f"{random_key(_KEY_BYTES)} .admin .reseller_admin"}
    tempauth = {**admin.tempauth(fernet_key), **operator}
    write_new(etc / KEYMASTER_FILE, new_keymaster_conf(), 0o600)
    text = ini_templates.proxy_conf(
        plan.ip,
        port,
        plan.proxy_workers,
        tempauth,
        ON_REQUEST,
        shares_processes=plan.shares_processes,
        combines_processes=plan.nodes > 1,
    )
    write_new(etc / "proxy-server.conf", text, 0o600)


def check_written(etc: Path) -> None:
    """Validates the files just written, because the policy names and the number of workers went in unchecked."""
    try:
        load_cluster(etc)
        wrong = ServerSettings.from_pairs({"workers": read_ini(etc / "proxy-server.conf").pairs(DEFAULT)["workers"]})[1]
        problems = with_location(wrong, "", "--proxy-workers")
    except ConfigError as error:
        problems = list(error.problems)
    if problems:
        raise InitError("; ".join(f"{problem.section} {_what(problem)}" for problem in problems))


def _what(problem: ConfigProblem) -> str:
    value = f"{problem.value!r}: " if problem.value else ""
    return f"{value}expected {problem.expected}" + (f" ({problem.hint})" if problem.hint else "")


def _rsync_port(nodes: list[NewNode], step: int) -> int:
    """Returns the first free port after the nodes' ports, for the rsync daemon that all nodes share."""
    return _first_free(nodes[-1].first_port + step, step, 1)


def _write_node(etc: Path, node: NewNode, rsync: str) -> None:
    (etc / node.name).mkdir()
    for kind in STORAGE_KINDS:
        text = ini_templates.server_conf(kind, node.name, node.ip, node.port(kind), rsync)
        write_new(etc / node.name / f"{kind}-server.conf", text, 0o644)


def write_rings(etc: Path, plan: InitPlan, nodes: Sequence[NewNode], *, may_grow: bool = False) -> None:
    """Writes the builders and rings for accounts, containers and the objects of every policy.

    may_grow: Whether other nodes can join later.
    Raises InitError if the drives do not suit the scheme of a policy.
    """
    devices = new_rings.devices_of(nodes, "object")
    for policy in plan.all_policies:
        if policy.erasure and (refusal := refusal_with_advice(policy.erasure, devices)):
            later = "; after more nodes have joined, use: objstore policy add" if may_grow else ""
            raise InitError(f"policy {policy.name}: {refusal}{later}")
    replicas = max(plan.replicas, database_replicas_for(policy.erasure for policy in plan.all_policies))
    for kind in ("account", "container"):
        new_rings.write(etc, kind, kind, RingPlan(replicas, plan.part_power), nodes)
    for index, policy in enumerate(plan.all_policies):
        name = "object" if index == 0 else f"object-{index}"
        new_rings.write(etc, name, "object", RingPlan(policy.replicas, plan.part_power), nodes)


def write_new(path: Path, text: str, mode: int, encoding: str = "utf-8") -> None:
    """Creates a file with its final mode, so that other users can never read a key in it."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    with os.fdopen(fd, "w", encoding=encoding) as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def free_port(ip: str) -> int:
    with listen((ip, 0)) as sock:
        port = sock.getsockname()[1]
    assert isinstance(port, int)
    return port
