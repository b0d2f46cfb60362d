"""objstore metrics: prints a Prometheus scrape configuration with all servers in the rings and the token."""

from __future__ import annotations

import argparse
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.cluster.credentials import certificate_to_trust
from objstore.cli.endpoint import endpoint
from objstore.cli.recon.hosts import hosts
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, read_server
from objstore.config.cluster import load_cluster
from objstore.middleware.monitoring.metrics import metrics_token
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.disk import presence

EXAMPLE = """\
example:
  objstore metrics >> /etc/prometheus/prometheus.yml   if that file has no scrape_configs yet
  objstore metrics --conf /etc/swift --proxy 10.0.0.8:8080 --proxy 10.0.0.9:8080

The output contains the token that grants access to /metrics on every server. Proxies are not listed in the rings, so
only the proxy in DIR is found automatically; add others with --proxy. Run the command again after adding or removing
nodes. With a self-signed certificate, ca_file names the file that Prometheus must be able to read.
"""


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
    if arguments.conf is not None:
        etc = arguments.conf.expanduser().resolve()
        proxy_conf = etc / "proxy-server.conf"
    else:
        directory = existing_directory(arguments)
        etc, proxy_conf = directory.etc, directory.proxy_conf
    token = metrics_token(load_cluster(etc).secrets)
    own = read_server(proxy_conf, "proxy-server", PROXY_NODE) if presence.exists(proxy_conf) else None
    proxies, ca_file = ([], "") if own is None else ([endpoint(own)], _ca_file(own, etc))
    jobs = [*_proxy_jobs([*proxies, *arguments.proxy], token, ca_file), *_storage_jobs(etc, token)]
    terminal.note(token=token)
    terminal.say("scrape_configs:")
    for line in jobs:
        terminal.say(f"  {line}")
    return OK


def _ca_file(proxy: ServerFile, etc: Path) -> str:
    """Returns the file that Prometheus needs to verify the proxy, or "" if the system's authorities must suffice."""
    files = SelfSignedFiles.in_etc(etc)
    # Unlike the server's certificate, the authority's stays valid when it is copied to another machine.
    return str(files.authority) if files.is_used_as(proxy.settings.cert_file) else certificate_to_trust(proxy)


def _proxy_jobs(proxies: Sequence[str], token: str, ca_file: str) -> Iterator[str]:
    """Yields one job per URL scheme, because all targets of a Prometheus job share a scheme. The default is http."""
    by_scheme: dict[str, list[str]] = {}
    for proxy in proxies:
        scheme, separator, address = proxy.rpartition("://")
        by_scheme.setdefault(scheme if separator else "http", []).append(address)
    for scheme, addresses in by_scheme.items():
        yield from _job("objstore-proxy" if scheme == "http" else "objstore-proxy-tls", addresses)
        yield f"  scheme: {scheme}"
        if ca_file and scheme == "https":
            yield f"  tls_config: {{ca_file: {json.dumps(ca_file, ensure_ascii=False)}}}"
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
