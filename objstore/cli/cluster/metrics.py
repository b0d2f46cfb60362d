"""objstore metrics: prints a Prometheus scrape configuration with all servers of the cluster and the token."""

import argparse
import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from objstore.admin.fan_out import query_other_nodes
from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.cluster.credentials import certificate_to_trust
from objstore.cli.cluster.ring_changes import as_command_errors
from objstore.cli.endpoint import endpoint
from objstore.cli.recon.hosts import hosts
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, proxy_exposure, read_server
from objstore.cluster.strict_json import Fields
from objstore.proxy.middleware.monitoring.metrics import metrics_token
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.net.listen import format_address, local_host

EXAMPLE = """\
example:
  objstore metrics >> /etc/prometheus/prometheus.yml   if that file has no scrape_configs yet
  objstore metrics --conf /etc/swift --proxy 10.0.0.8:8080 --proxy 10.0.0.9:8080

The output contains the token that grants access to /metrics on every server. The other nodes are asked for their
proxies; with --conf, name those with --proxy. Run the command again after adding or removing nodes. With a
self-signed certificate, ca_file names the file that Prometheus must be able to read.

Exit codes: 0 complete; 1 a node did not respond, so its proxy is missing from the output.
"""
_DEADLINE_S = 5.0
_NAMES_MAX = 65_536


class _Proxy(NamedTuple):
    """A scrape target. `server_name` is the name to verify if its certificate lacks the host of the URL."""

    url: str
    server_name: str = ""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser, unless=("conf",))
    parser.add_argument(
        "--conf", metavar="DIR", type=Path, help="a directory with swift.conf and rings, e.g. /etc/swift"
    )
    parser.add_argument(
        "--proxy",
        metavar="[https://]HOST:PORT",
        action="append",
        default=[],
        help="an additional proxy (may be repeated)",
    )


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if (arguments.directory is None) == (arguments.conf is None):
        raise CommandError("expected either --cluster DIR or --conf DIR", code=USAGE)
    members: dict[str, _Proxy] = {}
    problems: dict[str, str] = {}
    if arguments.conf is not None:
        etc = arguments.conf.expanduser().resolve()
        proxy_conf = etc / "proxy-server.conf"
    else:
        directory = existing_directory(arguments)
        etc, proxy_conf = directory.etc, directory.proxy_conf
        with as_command_errors():
            members, problems = _member_proxies(directory) if is_multi_node(directory) else ({}, {})
    token = metrics_token(load_cluster(etc).secrets)
    own = read_server(proxy_conf, "proxy-server", PROXY_NODE) if presence.exists(proxy_conf) else None
    local, ca_file = ({}, "") if own is None else ({"": _Proxy(endpoint(own))}, _ca_file(own, etc))
    proxies = [*(local | members).values(), *map(_Proxy, arguments.proxy)]
    jobs = [*_proxy_jobs(proxies, token, ca_file), *_storage_jobs(etc, token)]
    terminal.note(token=token)
    terminal.say("scrape_configs:")
    for line in jobs:
        terminal.say(f"  {line}")
    for name, problem in problems.items():
        terminal.report_problem(f"the proxy of node {name} is not included: {problem}")
    return FAILED if problems else OK


def _ca_file(proxy: ServerFile, etc: Path) -> str:
    """Returns the file that Prometheus needs to verify the proxy, or "" if the system's authorities must suffice."""
    files = SelfSignedFiles.in_etc(etc)
    # Unlike the server's certificate, the authority's stays valid when it is copied to another machine.
    return str(files.authority) if files.is_used_as(proxy.settings.cert_file) else certificate_to_trust(proxy)


def _member_proxies(directory: ClusterDirectory) -> tuple[dict[str, _Proxy], dict[str, str]]:
    """Returns the proxies that other machines can reach, and the reason for each node that has not responded.

    This node's proxy has the key "". Raises DomainError.
    """
    client = connect(directory)
    found = query_other_nodes(directory, lambda _, node: _proxy_of(client.report(node, "proxy"), node.ip), _DEADLINE_S)
    proxies = {"": _proxy_of(Fields(proxy_exposure(directory), "proxy"), client.me.ip), **found.good}
    return {name: proxy for name, proxy in proxies.items() if proxy is not None}, found.problems


def _proxy_of(report: Fields, node_ip: str) -> _Proxy | None:
    """Parses the result of proxy_exposure(). Raises BadFields."""
    if "port" not in report or not (report.truth("is_public") or report.text("host") == node_ip):
        return None
    host = report.text("host") if local_host(report.text("host")) == report.text("host") else node_ip
    names = report.text("names", _NAMES_MAX).replace("*", "any").split()
    # The names usually lead to a load balancer, so the address remains the target.
    server_name = "" if host in names else next(iter(names), "")
    scheme = "https" if report.truth("is_https") else "http"
    return _Proxy(f"{scheme}://{format_address((host, report.number('port')))}", server_name)


def _proxy_jobs(proxies: Sequence[_Proxy], token: str, ca_file: str) -> Iterator[str]:
    """Yields one job for each scheme and server name, which all targets of a job share. The default is http."""
    groups: dict[tuple[str, str], list[str]] = {}
    for proxy in proxies:
        scheme, separator, address = proxy.url.rpartition("://")
        groups.setdefault((scheme if separator else "http", proxy.server_name), []).append(address)
    for (scheme, server_name), addresses in groups.items():
        name = "objstore-proxy" if scheme == "http" else "objstore-proxy-tls"
        yield from _job(f"{name}-{server_name}" if server_name else name, addresses)
        yield f"  scheme: {scheme}"
        tls = {"ca_file": ca_file, "server_name": server_name} if scheme == "https" else {}
        if settings := [f"{key}: {json.dumps(value, ensure_ascii=False)}" for key, value in tls.items() if value]:
            yield f"  tls_config: {{{', '.join(settings)}}}"
        yield f"  authorization: {{credentials: {token}}}"


def _storage_jobs(etc: Path, token: str) -> Iterator[str]:
    for kind in STORAGE_KINDS:
        try:
            found = hosts(
                [path for path in presence.matching(etc, "*.ring.gz") if path.name.split(".")[0].split("-")[0] == kind]
            )
        except RingFileError as error:
            raise CommandError(str(error)) from None
        if found:
            yield from _job(f"objstore-{kind}", [str(host) for host in found])
            yield f"  authorization: {{credentials: {token}}}"


def _job(name: str, targets: Sequence[str]) -> Iterator[str]:
    yield f"- job_name: {name}"
    yield f"  static_configs: [{{targets: {json.dumps(list(dict.fromkeys(targets)))}}}]"
