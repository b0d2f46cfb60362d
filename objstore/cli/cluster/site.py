"""objstore site ACTION: pairs a cluster with a second site, shows their state, and switches between them."""

import argparse
import json
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from objstore.admin.journal import current_author
from objstore.admin.site import operations
from objstore.cli.cluster.arguments import add_cluster, existing_directory, supervisor_response
from objstore.cli.cluster.console_login import console_of
from objstore.cli.cluster.status import DEGRADED
from objstore.cli.endpoint import endpoint
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.local.servers import PROXY_NODE, scan_server
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError
from objstore.core.sizes import describe_size, parse_size

EXAMPLE = """\
example:
  objstore site token --cluster ~/first --url https://first.example.com
  objstore site join --cluster ~/second TOKEN --url https://second.example.com
  objstore site status --cluster ~/first
  objstore site failover --cluster ~/second
  objstore site failback --cluster ~/first

Run failover and failback at the site that is to become active. Status exits with 3 if there is a problem, or
if the first copy is not complete.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("status", *operations.ACTIONS))
    add_cluster(parser)
    parser.add_argument("token", nargs="?", metavar="TOKEN", help="for join; - reads standard input")
    parser.add_argument("--url", help="this site's endpoint, as the other reaches it")
    parser.add_argument("--ca-file", metavar="FILE", type=Path, help="the authority of that endpoint's certificate")
    parser.add_argument("--allow-http", action="store_true", help="accept a --url without TLS")
    parser.add_argument("--force", action="store_true", help="fail over even if changes may be missing")
    parser.add_argument(
        "--timeout",
        metavar="SECONDS",
        type=int,
        help="the longest wait to catch up, and the longest pause of writes (default: 10, 120)",
    )
    parser.add_argument("--bandwidth", metavar="SIZE", type=parse_size, help="limit: bytes sent per second, or 0")
    parser.add_argument("--json", action="store_true", help="print one JSON object")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    try:
        result = _result(arguments, terminal, _request(arguments, terminal))
    except (DomainError, OSError, UnicodeError) as error:
        raise CommandError(printable(str(error)), code=FAILED) from None
    for line in [json.dumps(result, indent=2)] if arguments.json else map(printable, _lines(arguments.action, result)):
        terminal.say(line)
    for warning in result.get("warnings", ()):
        terminal.report_problem(printable(f"warning: {warning}"))
    is_copying = "recovery_point_s" in result and result["recovery_point_s"] is None
    return DEGRADED if arguments.action == "status" and (result["problems"] or is_copying) else OK


def _request(arguments: argparse.Namespace, terminal: Terminal) -> dict[str, Any]:
    action, names = arguments.action, ("token", "url", "ca_file", "allow_http", "force", "timeout", "bandwidth")
    given = {name: value for name in names if (value := getattr(arguments, name)) is not None and value is not False}
    if unused := sorted(given.keys() - operations.ACTIONS.get(action, ())):
        name = "TOKEN" if unused[0] == "token" else "--" + unused[0].replace("_", "-")
        raise CommandError(f"objstore site {action} takes no {name}", code=USAGE)
    if action == "join" and "token" not in given:
        raise CommandError("expected: objstore site join --cluster DIR TOKEN", code=USAGE)
    if given.get("token") == "-":
        given["token"] = (terminal.stdin or sys.stdin).readline().strip()
    if "ca_file" in given:
        given["ca_file"] = given["ca_file"].read_text(encoding="ascii")
    return {"action": action, **given}


def _result(arguments: argparse.Namespace, terminal: Terminal, request: dict[str, Any]) -> Mapping[str, Any]:
    is_status = arguments.action == "status"
    with console_of(arguments, terminal) as console:
        if console is not None:
            method, fields = ("GET", None) if is_status else ("POST", request)
            return console.request(Fields.plain, method, "site", fields=fields)
    directory = existing_directory(arguments)
    supervisor_response(directory, {"do": "status"})
    if is_status:
        return operations.site_status(directory)
    if arguments.action in ("token", "join") and "url" not in request and directory.has_proxy:
        request["url"] = endpoint(scan_server(directory.proxy_conf, "proxy-server", PROXY_NODE))
    return operations.act(directory, Fields(request, "options"), current_author(terminal.environ))


def _lines(action: str, result: Mapping[str, Any]) -> Iterator[str]:
    if action == "token":
        yield "Within an hour, run this on the cluster that is to be the standby:"
        yield f"  objstore site join --cluster DIR {result['token']} --url URL"
        return
    yield f"Site:     {result['text']}"
    if result.get("bandwidth"):
        yield f"Limit:    this site sends at most {describe_size(result['bandwidth'])}/s"
    if action == "join":
        yield "The users admin:owner, admin:admin and cluster:admin get the keys that they have at the active site."
    if action == "status" and "recovery_point" in result:
        yield f"Copy:     {result['recovery_point']}"
        for title, name in (("Behind:", "behind"), ("Problem:", "problems"), ("Note:", "notes")):
            yield from (f"{title:10}{text}" for text in result[name])
