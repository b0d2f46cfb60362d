"""The DIR argument that most commands have, and what it must be.

Those that administer take the address of a console as well, from any machine (console_login.py).
"""

from __future__ import annotations

import argparse
import re
from pathlib import Path

from objstore.admin import supervisor
from objstore.admin.supervisor import NotDone
from objstore.cli.terminal import FAILED, USAGE, CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime import control

SCHEMES = ("http://", "https://")
"""What the address of a console begins with."""


def add_directory(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("directory", metavar="DIR", type=_directory, help="the cluster's directory")


def _directory(text: str) -> Path:
    if text.startswith(SCHEMES):
        raise argparse.ArgumentTypeError(
            f"{text}: expected a directory; this command must be run on a node of the cluster"
        )
    return Path(text)


def add_cluster(parser: argparse.ArgumentParser) -> None:
    """DIR or an address: arguments.directory is a Path or a text then."""
    help_ = "the cluster's directory, or the address of its console (https://HOST:PORT) for remote access"
    parser.add_argument("directory", metavar="DIR", type=_cluster, help=help_)
    group = parser.add_argument_group("remote access through a console")
    group.add_argument(
        "--as",
        dest="login_user",
        metavar="ACCOUNT:USER",
        help="a cluster administrator (default: $ST_USER); the key is read from $ST_KEY",
    )
    group.add_argument("--cacert", metavar="FILE", help="trust the certificates in this PEM file (default: $OS_CACERT)")
    group.add_argument("--insecure", action="store_true", help="do not verify the console's certificate")


def _cluster(text: str) -> Path | str:
    """Of an address no more than its beginning: it may be that of a page."""
    if not text.startswith(SCHEMES):
        return Path(text)
    scheme, _, rest = text.partition("://")
    host = re.split("[/?#]", rest, maxsplit=1)[0].rpartition("@")[2]
    if not host:
        raise argparse.ArgumentTypeError(f"{text!r}: expected https://HOST:PORT")
    return f"{scheme}://{host}"


def directory_of(arguments: argparse.Namespace) -> ClusterDirectory:
    """DIR with its real path, so that every process of the cluster says the same name."""
    return ClusterDirectory(arguments.directory.expanduser().resolve())


def shown_name(arguments: argparse.Namespace) -> str:
    """How another command names the same cluster."""
    is_directory = isinstance(arguments.directory, Path)
    return str(directory_of(arguments).root) if is_directory else arguments.directory


def existing(arguments: argparse.Namespace) -> ClusterDirectory:
    """DIR, which must hold a cluster and be no address."""
    if not isinstance(arguments.directory, Path):
        raise CommandError(
            f"{arguments.directory}: this command must be run on a node, with the node's directory", code=USAGE
        )
    if getattr(arguments, "login_user", None):
        raise CommandError(
            "--as applies only to the address of a console; access to a directory is controlled by its "
            "file permissions",
            code=USAGE,
        )
    directory = directory_of(arguments)
    if not directory.exists:
        raise CommandError(f"{directory.root}: no cluster here; create one with: objstore up {directory.root}")
    return directory


def ask_supervisor(directory: ClusterDirectory, message: control.Message) -> control.Message:
    """Its answer; a CommandError when nobody answers or it says no."""
    try:
        return supervisor.ask_supervisor(directory, message)
    except NotDone as error:
        raise CommandError(str(error), code=FAILED) from None
