"""Creation of a new cluster in a directory: its secrets, ini files, rings and drive directories.

The files are written to DIR/.init, which is renamed to DIR/etc as the last step. A crash therefore leaves either a
complete cluster or none. An existing cluster is never overwritten.
"""

from __future__ import annotations

import base64
import errno
import os
import secrets
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import DEVICE, STORAGE_KINDS, ClusterDirectory
from objstore.cluster.setup import ini_templates, new_rings
from objstore.cluster.setup.ini_templates import Admin
from objstore.cluster.setup.new_rings import NewNode, RingPlan
from objstore.cluster.setup.root_key import KEYMASTER_FILE, ON_REQUEST, new_keymaster_conf
from objstore.config.cluster import load_cluster
from objstore.config.errors import ConfigError, ConfigProblem, with_location
from objstore.config.inifile import DEFAULT, read_ini
from objstore.config.server import ServerSettings
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address, is_free, listen

STORAGE_IP = "127.0.0.1"
_PORT_STEP = 10
_PORT_LAST = 60000
_SECRET_BYTES = 24
_KEY_BYTES = 18


class InitError(Exception):
    """A cluster cannot be created in the directory. The message is one line for the user."""


@dataclass(frozen=True, slots=True)
class PolicyPlan:
    """A storage policy of the new cluster; its index is its position."""

    name: str
    replicas: float


@dataclass(frozen=True, slots=True)
class InitPlan:
    """The options for a new cluster.

    port: The proxy's port. 0 selects a free port, which is then written to the proxy's file.
    base_port: The port at which the search for the nodes' ports begins.
    """

    nodes: int = 4
    replicas: float = 3.0
    part_power: int = 10
    ip: str = "127.0.0.1"
    port: int = 8080
    proxy_workers: str = "2"
    base_port: int = 6200
    policies: tuple[PolicyPlan, ...] = ()

    @property
    def all_policies(self) -> tuple[PolicyPlan, ...]:
        return self.policies or (PolicyPlan("default", self.replicas),)


def initialise(directory: ClusterDirectory, plan: InitPlan, fs: Fs) -> Admin:
    """Creates a cluster in a directory that has none, and returns its first user. Raises InitError."""
    assert not directory.exists, "never overwrite a cluster"
    check_directory(directory.root, fs)
    check_plan(plan)
    admin = first_admin()
    draft = directory.root / ".init"
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(mode=0o700)
    try:
        nodes = list(_nodes(plan))
        write_shared(draft, plan, admin)
        check_written(draft)
        rsync_port = _rsync_port(plan, nodes)
        for node in nodes:
            _write_node(draft, node, rsync_port)
        write_rings(draft, plan, nodes)
        for node in nodes:
            fs.make_directories(str(directory.nodes / node.name / DEVICE))
        draft.chmod(0o755)
        fs.rename_durable(str(draft), str(directory.etc))
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    return admin


def first_admin() -> Admin:
    """Returns the first user, with a new random key."""
    return Admin("admin", "admin", secrets.token_urlsafe(_KEY_BYTES))


def check_directory(root: Path, fs: Fs) -> None:
    """Creates a directory if necessary, and checks that it is writable and supports extended attributes. Raises
    InitError."""
    try:
        root.mkdir(mode=0o700, parents=True, exist_ok=True)
        fd, path = fs.open_temporary(str(root), prefix=".check.")
    except OSError as error:
        raise InitError(f"{root}: is not a writable directory ({error.strerror})") from None
    try:
        fs.set_attributes(fd, {"objstore.check": b"1"})
    except OSError as error:
        if error.errno not in (errno.EOPNOTSUPP, errno.ENOSYS, errno.EPERM, errno.EINVAL):
            raise
        raise InitError(
            f"{root}: this file system does not support user extended attributes; use one that does (ext4, xfs, or "
            "tmpfs from Linux 6.6)"
        ) from None
    finally:
        os.close(fd)
        fs.unlink(path)


def check_plan(plan: InitPlan) -> None:
    """Raises InitError if a number in the plan is out of range or the proxy's port is unavailable."""
    if not 1 <= plan.nodes <= 1000:
        raise InitError(f"--nodes {plan.nodes}: expected 1 to 1000")
    for policy in plan.all_policies:
        if not 1 <= policy.replicas <= 100:
            raise InitError(f"replicas {policy.replicas:g} of policy {policy.name!r}: expected 1 to 100")
    if not 0 < plan.part_power <= 24:
        raise InitError(f"--part-power {plan.part_power}: expected 1 to 24")
    if plan.port and not is_free((plan.ip, plan.port)):
        raise InitError(
            f"--port {plan.port}: {format_address((plan.ip, plan.port))} is in use or is not a local address"
        )


def _nodes(plan: InitPlan) -> Iterator[NewNode]:
    """Yields the nodes, each with a range of ports that is currently free."""
    port = plan.base_port
    for number in range(1, plan.nodes + 1):
        while not all(is_free((STORAGE_IP, port + offset)) for offset in range(len(STORAGE_KINDS))):
            port += _PORT_STEP
            if port > _PORT_LAST:
                raise InitError(f"no free ports for {plan.nodes} nodes on {STORAGE_IP}, starting at {plan.base_port}")
        yield NewNode(f"n{number}", number, STORAGE_IP, port, (DEVICE,))
        port += _PORT_STEP


def write_shared(etc: Path, plan: InitPlan, admin: Admin) -> None:
    """Writes swift.conf and the proxy's file, with new secrets.

    `admin` owns an ordinary account. A second user administers the cluster, so that the keys which applications use for
    their data give no administrative access.
    """
    policy_names = [policy.name for policy in plan.all_policies]
    prefix, suffix = (secrets.token_hex(_SECRET_BYTES) for _ in range(2))
    write_new(etc / "swift.conf", ini_templates.swift_conf(prefix, suffix, policy_names), 0o600)
    fernet_key = base64.urlsafe_b64encode(secrets.token_bytes(32)).decode()
    port = plan.port or free_port(plan.ip)
    operator = {"user_cluster_admin": f"{secrets.token_urlsafe(_KEY_BYTES)} .admin .reseller_admin"}
    tempauth = {**admin.tempauth(fernet_key), **operator}
    write_new(etc / KEYMASTER_FILE, new_keymaster_conf(), 0o600)
    text = ini_templates.proxy_conf(plan.ip, port, plan.proxy_workers, tempauth, ON_REQUEST)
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


def _rsync_port(plan: InitPlan, nodes: list[NewNode]) -> int:
    """Returns the first free port after the nodes' ports, for the rsync daemon that all nodes share."""
    port = max([node.first_port for node in nodes], default=plan.base_port) + _PORT_STEP
    while not is_free((STORAGE_IP, port)):
        port += _PORT_STEP
        if port > _PORT_LAST:
            raise InitError(f"no free port for rsync on {STORAGE_IP}, starting at {plan.base_port}")
    return port


def _write_node(etc: Path, node: NewNode, rsync_port: int) -> None:
    (etc / node.name).mkdir()
    for kind in STORAGE_KINDS:
        text = ini_templates.server_conf(kind, node.name, node.ip, node.port(kind), f"rsync://{node.ip}:{rsync_port}")
        write_new(etc / node.name / f"{kind}-server.conf", text, 0o644)


def write_rings(etc: Path, plan: InitPlan, nodes: Sequence[NewNode]) -> None:
    """Writes the builders and rings for accounts, containers and the objects of every policy."""
    new_rings.write(etc, "account", "account", RingPlan(plan.replicas, plan.part_power), nodes)
    new_rings.write(etc, "container", "container", RingPlan(plan.replicas, plan.part_power), nodes)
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
