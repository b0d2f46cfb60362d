"""The DIR argument of the cluster commands and its validation.

The administrative commands also accept the address of a console, from any host (cli/cluster/console_login.py).
"""

import argparse
import re
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from objstore.admin import supervisor
from objstore.admin.supervisor import SupervisorRequestFailed
from objstore.cli.default_cluster import allow_default_cluster
from objstore.cli.environment import value_of
from objstore.cli.terminal import FAILED, USAGE, CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.process import control

SCHEMES = ("http://", "https://")
"""The prefixes that identify the address of a console."""


def add_directory(parser: argparse.ArgumentParser, *, unless: Sequence[str] = ()) -> None:
    """Adds DIR. It is optional if `unless` has the `dest` of options that can replace it."""
    nargs, help_ = "?" if unless else None, "the cluster's directory"
    action = parser.add_argument("directory", metavar="DIR", nargs=nargs, type=_directory, help=help_)
    allow_default_cluster(action, unless=unless)


def add_optional_directory(parser: argparse.ArgumentParser) -> None:
    """Adds a DIR that may come from OBJSTORE_CLUSTER instead. The command reads it with directory_or_default()."""
    help_ = "the cluster's directory (default: $OBJSTORE_CLUSTER)"
    parser.add_argument("directory", metavar="DIR", nargs="?", type=_directory, help=help_)


def directory_or_default(arguments: argparse.Namespace, environ: Mapping[str, str]) -> ClusterDirectory:
    """Returns DIR as directory_of() does, after filling it in from OBJSTORE_CLUSTER. Raises CommandError."""
    if arguments.directory is None:
        text = value_of(environ, "OBJSTORE_CLUSTER")
        if not text:
            where = "before --drives" if getattr(arguments, "drives", None) else "as an argument"
            where = where if "drives" in arguments else "with --cluster"
            raise CommandError(
                f"DIR is missing: name the cluster's directory {where}, or set OBJSTORE_CLUSTER", code=USAGE
            )
        try:
            arguments.directory = _directory(text)
        except argparse.ArgumentTypeError as error:
            raise CommandError(f"OBJSTORE_CLUSTER={error}", code=USAGE) from None
    return directory_of(arguments)


def _directory(text: str) -> Path:
    if text.startswith(SCHEMES):
        raise argparse.ArgumentTypeError(
            f"{text}: expected a directory; this command must be run on a node of the cluster"
        )
    return Path(text)


def add_directory_or_conf(parser: argparse.ArgumentParser, value: str, help_: str) -> None:
    """Adds `DIR [VALUE]` and its alternative `--conf DIR [VALUE]`. The command calls settle_directory_or_conf()."""
    add_optional_directory(parser)
    parser.add_argument(value, metavar=value.upper(), nargs="?", help=help_)
    parser.add_argument("--conf", metavar="DIR", type=Path, help="a directory with swift.conf, such as /etc/swift")


def settle_directory_or_conf(
    arguments: argparse.Namespace, environ: Mapping[str, str], value: str, choices: Collection[str]
) -> None:
    """Sets either `directory` or the resolved `conf`, and the value in lower case or None. Raises CommandError."""
    first, given = arguments.directory, getattr(arguments, value)
    if first is not None and given is None:
        is_value = str(first).lower() in choices and not ClusterDirectory.is_named_by(first)
        if is_value or arguments.conf is not None:
            arguments.directory, given = None, str(first)
    if arguments.conf is not None:
        arguments.conf = arguments.conf.expanduser().resolve()
    elif value_of(environ, "OBJSTORE_CLUSTER"):
        directory_or_default(arguments, environ)
    if (arguments.directory is None) == (arguments.conf is None):
        raise CommandError("expected either --cluster DIR or --conf DIR", code=USAGE)
    if given is not None and given.lower() not in choices:
        raise CommandError(f"{given!r}: expected one of the {value}s {', '.join(choices)}", code=USAGE)
    setattr(arguments, value, given and given.lower())


def add_cluster(parser: argparse.ArgumentParser, *, is_optional: bool = False) -> None:
    """Adds an argument for a directory or a console address. arguments.directory is then a Path or a str."""
    help_ = "the cluster's directory, or the address of its console (https://HOST:PORT) for remote access"
    nargs = "?" if is_optional else None
    allow_default_cluster(parser.add_argument("directory", metavar="DIR", nargs=nargs, type=_cluster, help=help_))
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
    """Parses a directory or a console address.

    Only the origin of an address is kept, because it may be a page's URL.
    """
    if not text.startswith(SCHEMES):
        return Path(text)
    scheme, _, rest = text.partition("://")
    host = re.split("[/?#]", rest, maxsplit=1)[0].rpartition("@")[2]
    if not host:
        raise argparse.ArgumentTypeError(f"{text!r}: expected https://HOST:PORT")
    return f"{scheme}://{host}"


def directory_of(arguments: argparse.Namespace) -> ClusterDirectory:
    """Returns DIR with its resolved path, so that all processes of the cluster use the same name."""
    return ClusterDirectory.named(arguments.directory)


def cluster_argument(arguments: argparse.Namespace) -> str:
    """Returns the argument with which a suggested command can name the same cluster."""
    is_directory = isinstance(arguments.directory, Path)
    return str(directory_of(arguments).root) if is_directory else arguments.directory


def existing_directory(arguments: argparse.Namespace) -> ClusterDirectory:
    """Returns DIR. Raises CommandError if it is a console address or does not contain a cluster."""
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
        raise CommandError(directory.describe_absence())
    return directory


def supervisor_response(directory: ClusterDirectory, message: control.Message) -> control.Message:
    """Returns the supervisor's response. Raises CommandError if it is not running or refuses the request."""
    try:
        return supervisor.request_supervisor(directory, message)
    except SupervisorRequestFailed as error:
        raise CommandError(str(error), code=FAILED) from None
