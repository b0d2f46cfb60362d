"""objstore env [CLIENT]: prints the settings with which aws, rclone, s3cmd, mc and swift reach a cluster."""

import argparse
import re
from collections.abc import Mapping
from pathlib import Path

from objstore.cli.cluster import credentials
from objstore.cli.cluster.arguments import add_optional_directory, directory_or_default, existing_directory
from objstore.cli.cluster.banner import region_for
from objstore.cli.cluster.client_settings import FOR_FILE, FOR_SHELL, ClientAccess
from objstore.cli.endpoint import endpoint
from objstore.cli.s3_settings import s3_settings
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, scan_server
from objstore.proxy.middleware.auth.tempauth.users import User

EXAMPLE = """\
example:
  objstore env             print the settings as shell commands
  eval "$(objstore env)"   set up all five clients in this shell; then, for example:
  aws s3 ls; rclone lsd objstore:; s3cmd ls; mc ls objstore; swift list
  objstore env rclone --file >> ~/.config/rclone/rclone.conf
  objstore env aws --user photos:ann --endpoint https://storage.example.com

The output contains secret keys.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_optional_directory(parser)
    parser.add_argument(
        "client", metavar="CLIENT", nargs="?", choices=FOR_SHELL, help=f"only one of {', '.join(FOR_SHELL)}"
    )
    parser.add_argument("--file", action="store_true", help="print a configuration file instead of shell commands")
    parser.add_argument("--user", metavar="ACCOUNT:USER", help="whose keys to print (default: the cluster's owner)")
    parser.add_argument(
        "--endpoint",
        metavar="URL",
        type=_url,
        help="the proxy's URL, for clients on other machines or behind a gateway",
    )


def settle_directory(arguments: argparse.Namespace, environ: Mapping[str, str]) -> None:
    lone = str(arguments.directory)
    if arguments.client is None and lone in FOR_SHELL and not ClusterDirectory.is_named_by(Path(lone)):
        arguments.directory, arguments.client = None, lone
    directory_or_default(arguments, environ)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    renderers = FOR_FILE if arguments.file else FOR_SHELL
    if arguments.file and arguments.client not in renderers:
        raise CommandError(f"--file needs one of these clients: {', '.join(renderers)}", code=USAGE)
    access = _access(existing_directory(arguments), arguments)
    clients = [arguments.client] if arguments.client else list(renderers)
    if not access.pairs and clients != ["swift"]:
        terminal.report_problem(f"{access.user.identity} has no valid access key, or the S3 API is disabled")
        if arguments.client:
            return FAILED
        clients = ["swift"]
    terminal.note(endpoint=access.url, region=access.region, user=access.user.identity)
    if access.pairs:
        terminal.note(access_key=access.pairs[0].id, secret_key=access.pairs[0].secret)
    terminal.say("\n\n".join("\n".join(renderers[client](access)) for client in clients))
    return OK


def _access(directory: ClusterDirectory, arguments: argparse.Namespace) -> ClientAccess:
    if not directory.has_proxy:
        raise CommandError(f"{directory.root}: this node has no proxy; run the command on a node that has one")
    server, s3 = scan_server(directory.proxy_conf, "proxy-server", PROXY_NODE), s3_settings(directory.proxy_conf)
    user = _user(directory, arguments.user)
    url = arguments.endpoint or endpoint(server)
    pairs = tuple(credentials.pairs_of(directory, user)) if s3.enabled else ()
    ca_file = credentials.certificate_to_trust(server) if url.startswith("https:") else ""
    return ClientAccess(url, region_for(s3), user, pairs, ca_file)


def _user(directory: ClusterDirectory, identity: str | None) -> User:
    users = credentials.all_users(directory)
    if not users:
        raise CommandError(f"{directory.root}: the proxy has no built-in users whose keys could be shown", code=FAILED)
    found = credentials.main_user(directory) if identity is None else None
    found = found or next((user for user in users if user.identity == identity), None)
    if found is None:
        raise CommandError(
            f"no user {identity}; known users: {', '.join(user.identity for user in users)}", code=FAILED
        )
    return found


def _url(text: str) -> str:
    url = text.strip().rstrip("/")
    if not re.fullmatch(r"https?://[\w.:\[\]-]+", url, re.IGNORECASE):
        raise argparse.ArgumentTypeError(f"{text!r}: expected http://HOST[:PORT] or https://HOST[:PORT]")
    return url.lower()
