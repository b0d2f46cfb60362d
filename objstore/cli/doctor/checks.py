"""The doctor's checks of the clock, resource limits, rsync, file modes, rings and ports."""

import hashlib
import resource
import shlex
import shutil
import socket
import stat
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.missing_addresses import missing_addresses
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.runtime.disk import presence
from objstore.runtime.disk.secret_modes import TOO_OPEN
from objstore.runtime.net.listen import format_address, is_free, is_missing, local_host

FILES_MIN = 16_384
"""The number of connections that one worker may hold (max_clients).

A server raises its own soft limit to the hard limit.
"""
CLOCK_WATCHED_S = 0.1
CLOCK_STEP_MAX_S = 0.5
EPOCH_MIN_S = 1_735_689_600
"""1 January 2025. A clock that shows an earlier time has lost its battery."""
CONNECT_S = 1.0


@dataclass(frozen=True, slots=True)
class DoctorFinding:
    """A problem that the doctor found.

    what: A keyword for scripts.
    text: The problem and its location.
    fix: A one-line remedy.
    """

    what: str
    text: str
    fix: str


def check_clock(
    wall: Callable[[], float] = time.time,
    monotonic: Callable[[], float] = time.monotonic,
    pause: Callable[[float], None] = time.sleep,
) -> Iterator[DoctorFinding]:
    """Checks that the local clock is plausible and does not step during a short interval.

    No other host is contacted.
    """
    fix = "synchronize it with chrony or systemd-timesyncd"
    wall_s, monotonic_s = wall(), monotonic()
    if wall_s < EPOCH_MIN_S:
        yield DoctorFinding("clock", f"the clock shows {time.strftime('%Y-%m-%d', time.gmtime(wall_s))}", fix)
    pause(CLOCK_WATCHED_S)
    step_s = (wall() - wall_s) - (monotonic() - monotonic_s)
    if abs(step_s) > CLOCK_STEP_MAX_S:
        yield DoctorFinding("clock", f"the clock stepped by {step_s:.1f} s during the check", fix)


def check_limits(limits: Callable[[int], tuple[int, int]] = resource.getrlimit) -> Iterator[DoctorFinding]:
    _, hard = limits(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < FILES_MIN:
        yield DoctorFinding(
            "limits",
            f"at most {hard} files may be open, expected {FILES_MIN} or more",
            f"set LimitNOFILE={FILES_MIN * 4} in the systemd unit, or run ulimit -Hn {FILES_MIN * 4} before starting",
        )


def check_rsync(
    servers: Sequence[ServerFile], which: Callable[[str], str | None] = shutil.which
) -> Iterator[DoctorFinding]:
    if any(server.node != PROXY_NODE for server in servers) and which("rsync") is None:
        yield DoctorFinding(
            "rsync", "rsync is not installed, so replication uses ssync", "run apt install rsync, then restart"
        )


def check_file_modes(files: Iterable[Path]) -> Iterator[DoctorFinding]:
    """Checks that only the owner can write files with secrets, and that only the owner and the group can read them.

    For a directory, the *.conf files in it are checked.
    """
    for path in files:
        for file in presence.matching(path, "*.conf") if presence.is_dir(path) else [path]:
            try:
                mode = stat.S_IMODE(file.stat().st_mode)
            except OSError:
                continue  # The code that reads the file reports this error.
            if mode & TOO_OPEN:
                yield DoctorFinding(
                    "secrets",
                    f"{file} contains secrets but has mode {mode:04o}",
                    f"chmod {mode & 0o750:o} {shlex.quote(str(file))}",
                )


def check_rings(servers: Sequence[ServerFile]) -> Iterator[DoctorFinding]:
    """Checks that all local servers use identical ring files."""
    found: dict[str, dict[Path, str]] = {}
    directories = sorted({server.swift_dir.resolve() for server in servers})
    names = {path.name for directory in directories for path in presence.matching(directory, "*.ring.gz")}
    for name in sorted(names):
        found[name] = {directory: _digest(directory / name) for directory in directories}
    for name, digests in found.items():
        usual = Counter(digests.values()).most_common(1)[0][0]
        source = next(directory for directory, digest in digests.items() if digest == usual)
        for directory, digest in digests.items():
            if digest != usual:
                how = "differs from" if digest else "cannot be read, unlike"
                yield DoctorFinding(
                    "rings",
                    f"{directory / name} {how} {source / name}",
                    "if that is the current ring, copy it, which keeps the other as a backup: "
                    + shlex.join(["cp", "--backup", str(source / name), str(directory / name)]),
                )


def check_addresses(directory: ClusterDirectory, servers: Sequence[ServerFile]) -> Iterator[DoctorFinding]:
    """Checks that the machine has the addresses of the node and its servers."""
    return (DoctorFinding("address", each.problem, each.remedy) for each in missing_addresses(directory, servers))


def check_ports(servers: Sequence[ServerFile], is_running: bool | None) -> Iterator[DoctorFinding]:
    """Checks the servers' addresses.

    If the cluster is running, every address must accept connections. If it is stopped, every address must be free. If
    that is unknown (None), each address must be one or the other. In a cluster directory, check_addresses() reports an
    address that the machine does not have.
    """
    for server in servers:
        if is_missing(server.address[0]):
            if is_running is None:
                yield DoctorFinding(
                    "ports",
                    f"{server.origin}: {format_address(server.address)} cannot be listened on",
                    "set bind_ip to an address of this node, as listed by: ip addr",
                )
            continue
        is_listening = _accepts_connections(server.address)
        if is_running and not is_listening:
            yield DoctorFinding(
                "ports",
                f"{server.role}{_node_suffix(server)} does not respond at {format_address(server.address)}",
                "find the cause with: objstore status --cluster DIR",
            )
        elif not is_running and (is_running is False or not is_listening) and not is_free(server.address):
            yield DoctorFinding(
                "ports",
                f"{server.origin}: {format_address(server.address)} is in use, or needs privileges",
                f"find the process with: ss -ltnp 'sport = :{server.address[1]}'",
            )


def _node_suffix(server: ServerFile) -> str:
    return "" if server.node == PROXY_NODE else f" of {server.node}"


def _accepts_connections(address: tuple[str, int]) -> bool:
    host, port = address
    try:
        socket.create_connection((local_host(host), port), CONNECT_S).close()
    except OSError:
        return False
    return True


def _digest(path: Path) -> str:
    try:
        return hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()
    except OSError:
        return ""
