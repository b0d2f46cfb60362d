"""The `objstore` command. Each subcommand is a module that is imported only when it is run.

Exit codes: 0 success; 1 failure, or the cluster is not running; 2 usage error; 78 the configuration or the directory
cannot be used; 130 interrupted by Ctrl-C.
"""

from __future__ import annotations

import argparse
import gc
import importlib
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from types import ModuleType
from typing import TextIO

from objstore import __version__
from objstore.cli.default_cluster import use_default_cluster
from objstore.cli.environment import parse_with_variables
from objstore.cli.known_variables import unknown_variables
from objstore.cli.parsing import parse_arguments
from objstore.cli.terminal import INTERRUPTED, OK, USAGE, CommandError, Terminal, stop_writing
from objstore.config.errors import EX_CONFIG, ConfigError
from objstore.core.text_files import TextEncodingError

COMMANDS = {
    "up": "start the cluster in a directory, creating it if necessary, and run until Ctrl-C",
    "server": "start a cluster from MinIO's command line and MINIO_* variables",
    "init": "create a cluster's directory without starting it",
    "join": "add this machine to a cluster as a node, using a join token",
    "status": "show the health, the capacity, the nodes and the drives of a running cluster",
    "ready": "exit with 0 if the local proxy can store data, for health checks and scripts",
    "doctor": "check a node, its drives and its configuration, and suggest fixes",
    "check": "verify that all data is there, and show what uses the space on the drives",
    "trace": "follow the requests of all nodes live, or search the recent ones",
    "metrics": "print the scrape configuration for Prometheus, with all servers and the token",
    "usage": "show the requests, traffic and stored bytes of each bucket and user",
    "limit": "limit the request rate and bandwidth of users and buckets",
    "env": "print the settings for aws, rclone, s3cmd, mc and swift",
    "down": "stop a running cluster",
    "recovery-key": "show or replace the key with which a lost directory is restored from its drives",
    "rescue": "copy the unencrypted objects from drives into a folder, without a secret or a cluster",
    "user": "list, add and remove users; change and show their keys",
    "iam": "manage an account's users, groups, roles and policies, as aws iam does",
    "node": "stop, start, drain or remove a node; issue join tokens",
    "drive": "add, drain, replace and remove drives, after showing which data will move",
    "ring": "show the rings, continue or pause a change, or distribute manual edits",
    "traffic": "show or change the authentication and encryption of the traffic between servers",
    "policy": "list, recommend and add storage policies, with replicas or erasure coding",
    "engine": "show the storage engine of each policy, or convert a running cluster to another",
    "site": "pair the cluster with a second site, and fail over or back",
    "events": "add, list, test and remove the targets of bucket notifications",
    "config": "check every configuration file of a cluster, or locate the samples",
    "service": "write a systemd unit that runs the node",
    "bucket": "create, list and remove buckets; set their quota, versioning and public access",
    "ls": "list containers, or the objects in a container",
    "cp": "copy files and directories into a cluster, out of it, or within it",
    "import": "copy buckets with their versions and settings from another S3 or Swift store",
    "replicate": "copy a bucket continuously to another store; show and verify its state",
    "rm": "delete objects, or containers with all their contents",
    "stat": "show the metadata of an account, a container or an object",
    "versions": "list the versions of an object, or restore one",
    "restore": "return a versioned bucket to an earlier state",
    "trash": "list, restore or purge deleted and overwritten objects",
    "snapshot": "create, list, delete and schedule the snapshots of a bucket",
    "expire": "set or clear the expiry time of an object",
    "tag": "show, add, change and remove the tags of an object or a container",
    "lock": "show or change the retention and the legal hold of an object",
    "temp-url": "create a signed URL that allows reading or writing an object until it expires",
    "access": "show a user's permissions on a container or an object, and the rule behind each",
    "share": "grant, list and revoke access to a container for other users or the public",
}
_OBJECT_COMMANDS = frozenset(
    {"bucket", "ls", "cp", "rm", "stat", "versions", "expire", "tag", "lock", "temp-url", "access", "share"}
    | {"snapshot", "restore", "trash"}
)
_UNRECORDED = _OBJECT_COMMANDS | {"status", "ready", "iam", "import", "replicate"}
"""The commands without an audit record: health checks, and clients whose requests the proxy records."""
_WITH_VARIABLES = frozenset({"up", "init"})
"""Commands that also take each option from the variable OBJSTORE_<OPTION>."""
_SUBCOMMANDS = {
    "bucket convert": "convert the versions of a bucket to the native format, or back, while clients use it",
    "bucket events": "show, set and remove the notification rules of a bucket",
    "bucket lifecycle": "show, set, remove and preview the lifecycle rules of a bucket",
    "bucket move": "move a bucket to another storage policy while clients use it",
    "replicate target": "add, list, change and remove the stores to which buckets may be replicated",
}
"""Actions of a command that have options of their own. The modules of `bucket` are in cli/objects/."""
_OWN_HELP = frozenset({"ls"})
"""Commands in which -h has another meaning. They offer only --help."""
_EPILOG = """\
example:
  objstore up ~/cluster            run a cluster of four nodes with three replicas in the foreground
  objstore up ~/cluster --detach   run it in the background; check it with: objstore status ~/cluster
"""


def main(
    argv: Sequence[str] | None = None,
    *,
    stdout: TextIO | None = None,
    stderr: TextIO | None = None,
    environ: Mapping[str, str] | None = None,
) -> int:
    """Runs one subcommand and returns the exit code."""
    terminal = Terminal(stdout or sys.stdout, stderr or sys.stderr, os.environ if environ is None else environ)
    load = _import_permanently if argv is None else importlib.import_module
    argv = list(sys.argv[1:] if argv is None else argv)
    if not argv or argv[0] not in COMMANDS:
        return _usage(argv, terminal)
    if " ".join(argv[:2]) in _SUBCOMMANDS:
        argv[:2] = [" ".join(argv[:2])]
    try:
        command = load(_module_of(argv[0]))
    except KeyboardInterrupt:
        return INTERRUPTED
    parser = argparse.ArgumentParser(
        prog=f"objstore {argv[0]}",
        description=(COMMANDS | _SUBCOMMANDS)[argv[0]],
        epilog=command.EXAMPLE,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        add_help=argv[0] not in _OWN_HELP,
    )
    command.add_arguments(parser)
    parse = partial(parse_with_variables, environ=terminal.environ) if argv[0] in _WITH_VARIABLES else parse_arguments
    for warning in unknown_variables(terminal.environ):
        terminal.report_problem(warning)

    def run() -> int:
        use_default_cluster(parser, argv[1:], terminal.environ)
        arguments = parse(parser, argv[1:])
        if hasattr(command, "settle_directory"):
            # The parser alone cannot tell which cluster this command works on, and the audit record needs to know.
            command.settle_directory(arguments, terminal.environ)
        if argv[0].partition(" ")[0] in _UNRECORDED:
            return int(command.run(arguments, terminal))
        from objstore.cli import recording  # The import is deferred, so that health checks start quickly.

        action, detail = f"{argv[0]} {vars(arguments).get('action', '')}", recording.shown_arguments(parser, arguments)
        swift_dir = recording.swift_dir_of_command(arguments, terminal.environ)
        return recording.recorded(
            partial(command.run, arguments, terminal), swift_dir, action.strip(), detail, terminal
        )

    return run_command(run, terminal)


def run_command(run: Callable[[], int], terminal: Terminal) -> int:
    """Runs a command and converts expected exceptions to messages and an exit code. A bug keeps its traceback."""
    try:
        return run()
    except CommandError as error:
        for line in error.lines:
            terminal.report_problem(line)
        return error.code
    except TextEncodingError as error:
        terminal.report_problem(str(error))
        return USAGE
    except ConfigError as error:
        for problem in error.problems:
            terminal.report_problem(str(problem))
        return EX_CONFIG
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        stop_writing()
        return OK


def _import_permanently(name: str) -> ModuleType:
    """Imports the only command of this process. Its modules live until the end, so the garbage collector skips them."""
    gc.disable()
    try:
        return importlib.import_module(name)
    finally:
        gc.freeze()
        gc.enable()


def _module_of(command: str) -> str:
    if command == "replicate target":
        return "objstore.cli.replicate.target"
    if command in _SUBCOMMANDS:
        return f"objstore.cli.objects.{command.replace(' ', '_')}"
    if command == "import":
        return "objstore.cli.importing.command"
    if command == "server":
        return "objstore.cli.minio.command"
    if command in ("doctor", "iam", "replicate", "rescue"):
        return f"objstore.cli.{command}.command"
    return f"objstore.cli.{'objects' if command in _OBJECT_COMMANDS else 'cluster'}.{command.replace('-', '_')}"


def _usage(argv: Sequence[str], terminal: Terminal) -> int:
    parser = argparse.ArgumentParser(
        prog="objstore",
        description="A replicated object store with the S3 and OpenStack Swift APIs.",
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"objstore {__version__}")
    commands = parser.add_subparsers(title="commands", metavar="COMMAND", dest="command", required=True)
    for name, text in COMMANDS.items():
        commands.add_parser(name, help=text)
    parser.parse_args(argv)
    return OK


if __name__ == "__main__":
    sys.exit(main())
