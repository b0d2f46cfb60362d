"""objstore ready: exits with 0 if the local proxy reports that a write would succeed.

Container health checks run this every few seconds, so it imports no server code and no HTTP library.
"""

import argparse
import math
import socket
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

from objstore.cli.environment import option_value, value_of
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.net.listen import format_address, local_host
from objstore.runtime.polling import polls
from objstore.runtime.process import control
lazy from objstore.cluster.status.certificates import certificate_findings
lazy from objstore.runtime.net.client_tls import client_context

EXAMPLE = """\
example:
  objstore ready
  objstore ready --wait 60 && ./run-my-tests

The command requests /health/ready from the proxy of DIR, over HTTP or HTTPS as configured. Without --cluster or
$OBJSTORE_CLUSTER, it tries 127.0.0.1 at $OBJSTORE_PORT or 8080. A certificate that has expired makes it fail too.
Exit codes: 0 ready; 1 not ready.
"""
_TIMEOUT_S = 4.0
"""The proxy decides within 2.5 seconds."""
_RETRY_S = 0.2
_READY, _SERVING = "/health/ready", "/health/serving"
_LINE_BYTES_MAX = 200


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "directory", metavar="DIR", type=Path, nargs="?", help="the cluster's directory (default: $OBJSTORE_CLUSTER)"
    )
    parser.add_argument(
        "--wait", metavar="SECONDS", type=_seconds, default=0.0, help="keep trying for this long (default: try once)"
    )
    parser.add_argument(
        "--readable",
        action="store_true",
        help=f"request {_SERVING}, and succeed also if the drives are full or the certificate has expired",
    )


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    path = arguments.directory or value_of(terminal.environ, "OBJSTORE_CLUSTER")
    probe = _SERVING if arguments.readable else _READY
    for _ in polls(arguments.wait, _RETRY_S):
        problem = _directory_problem(Path(path), probe) if path else _default_problem(terminal.environ, probe)
        if not problem:
            terminal.note(is_ready=True)
            terminal.say("ready")
            return OK
    raise CommandError(f"not ready: {problem}", code=FAILED)


def _seconds(text: str) -> float:
    try:
        seconds = float(text.strip().removesuffix("s"))
    except ValueError:
        seconds = math.nan
    if not seconds >= 0:
        raise argparse.ArgumentTypeError(f"{text!r}: expected a number of seconds")
    return seconds


def _default_problem(environ: Mapping[str, str], probe: str) -> str:
    port = option_value(environ, "OBJSTORE_PORT") or str(ROLE_PORTS["proxy-server"])
    if port == "0":
        raise CommandError("OBJSTORE_PORT=0 selects any free port; name the cluster's directory instead", code=FAILED)
    if not (port.isdecimal() and 0 < int(port) < 1 << 16):
        raise CommandError(f"OBJSTORE_PORT={port!r}: expected a port number", code=FAILED)
    address = "127.0.0.1", int(port)
    for has_tls in (False, True):
        try:
            problem = _status_problem(address, probe, _status(address, probe, has_tls=has_tls), "DIR")
            return problem or (_certificate_problem(address, None) if has_tls and probe == _READY else "")
        except OSError as error:
            problem = _connection_problem(address, error)
            if isinstance(error, (ConnectionRefusedError, TimeoutError)):
                break
    return problem


def _directory_problem(path: Path, probe: str) -> str:
    """Returns the reason why the directory's node is not ready, or ""."""
    directory = ClusterDirectory.named(path)
    if not directory.exists:
        return directory.describe_absence()
    if not directory.has_proxy:
        return _supervisor_problem(directory)
    try:
        pairs = read_ini(directory.proxy_conf).pairs(DEFAULT)
    except ConfigError as error:
        return str(error.problems[0])
    settings, _ = ServerSettings.from_pairs({key: pairs[key] for key in ServerSettings.keys() if key in pairs})
    address = local_host(settings.bind_ip), settings.bind_port or ROLE_PORTS["proxy-server"]
    try:
        status = _status(
            address, probe, has_tls=bool(settings.cert_file), sends_proxy_line=settings.require_proxy_protocol
        )
    except OSError as error:
        return _connection_problem(address, error)
    problem = _status_problem(address, probe, status, str(directory.root))
    return problem or (_certificate_problem(address, settings) if settings.cert_file and probe == _READY else "")


def _certificate_problem(address: tuple[str, int], settings: ServerSettings | None) -> str:
    """Returns why clients reject the proxy's certificate, or "". `settings` is None if the directory is unknown."""
    for finding in certificate_findings(address, settings, datetime.now(UTC)):
        if finding.is_rejected:
            return f"clients reject the proxy at {format_address(address)}: {finding.text}; replace the certificate"
    return ""


def _supervisor_problem(directory: ClusterDirectory) -> str:
    """Checks a node without a proxy, which is ready when all its processes are."""
    try:
        state = control.send_command(directory.run, {"do": "status"}).get("state")
    except control.NotRunning:
        state = "not running"
    return "" if state == "ready" else f"{directory.root}: the node is {state}"


def _status(address: tuple[str, int], probe: str, *, has_tls: bool, sends_proxy_line: bool = False) -> int:
    """Returns the status of a GET of this path. Raises OSError."""
    with socket.create_connection(address, _TIMEOUT_S) as plain:
        if sends_proxy_line:
            plain.sendall(b"PROXY UNKNOWN\r\n")
        with _with_tls(plain) if has_tls else plain as sock, sock.makefile("rb") as response:
            sock.sendall(f"GET {probe} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
            version, _, rest = response.readline(_LINE_BYTES_MAX).partition(b" ")
    if not (version.startswith(b"HTTP/") and rest[:3].isdigit()):
        raise ConnectionError("no HTTP response")
    return int(rest[:3])


def _with_tls(sock: socket.socket) -> socket.socket:
    # The request has no credentials and stays on this machine, and the certificate rarely names the local address.
    return client_context(is_insecure=True).wrap_socket(sock)


def _connection_problem(address: tuple[str, int], error: OSError) -> str:
    return f"the proxy at {format_address(address)} does not respond ({error.strerror or error})"


def _status_problem(address: tuple[str, int], probe: str, status: int, directory: str) -> str:
    if status == 200:
        return ""
    where = f"the proxy at {format_address(address)}"
    if status == 503:
        verb = "store" if probe == _READY else "read"
        cause = f"cannot {verb} data, has yet to create the buckets of --buckets, or is disabled by disable_path"
        return f"{where} {cause}; see: objstore status --cluster {directory}"
    return f"{where} returned {status} for {probe}; check that its pipeline has the healthcheck filter"
