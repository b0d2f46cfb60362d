"""objstore service install: writes a systemd unit that runs the node in a directory."""

import argparse
import grp
import os
import pwd
import re
import shlex
import sys
from collections.abc import Mapping
from pathlib import Path

from objstore.cli.cluster.arguments import add_directory, existing_directory
from objstore.cli.cluster.options import owner_key
from objstore.cli.terminal import OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, scan_servers
from objstore.runtime.config.node_unit import HEAD, NodeService, ServiceAccount, node_unit
from objstore.runtime.disk import presence
from objstore.runtime.process import lock

EXAMPLE = """\
example:
  objstore service install --cluster /srv/objstore   as root: a system service, which runs as the owner of the directory
  objstore service install                           a service of your own user (systemctl --user)

The command writes the unit and prints the commands that start it. Run it again after you move objstore or DIR.
"""
_SYSTEM_UNITS = Path("/etc/systemd/system")
_NAME = re.compile(r"\w[\w.-]{0,199}", re.ASCII)
_ACCOUNT_NAME = re.compile(r"[A-Za-z_][\w-]{0,30}", re.ASCII)
"""The names that systemd accepts without a warning. Other accounts are given by their numbers."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("install",))
    add_directory(parser)
    parser.add_argument("--name", type=_name, default="objstore", help="name of the service (default: objstore)")
    parser.add_argument("--unit-dir", type=Path, metavar="PATH", help="write the unit to this directory instead")
    parser.add_argument("--print", action="store_true", help="print the unit, and write nothing")
    parser.add_argument("--force", action="store_true", help="replace a different service of the same name")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    service = _describe(arguments.name, directory, terminal.environ)
    text = node_unit(service)
    terminal.note(name=service.name, unit=text)
    if arguments.print:
        terminal.say(text.rstrip("\n"))
        return OK
    folder = arguments.unit_dir or (_SYSTEM_UNITS if service.account else _user_units(terminal.environ))
    path = folder / f"{service.name}.service"
    try:
        if (
            not arguments.force
            and presence.exists(path)
            and not _is_same_service(path.read_text(errors="replace"), text)
        ):
            raise CommandError(f"{path} describes another service; choose a --name, or replace it with --force")
        folder.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o644)
    except OSError as error:
        raise CommandError(f"{path}: cannot be written ({error.strerror})") from None
    terminal.note(path=str(path))
    _say_next_steps(service, path, directory, terminal)
    return OK


def _name(text: str) -> str:
    name = text.removesuffix(".service")
    if not _NAME.fullmatch(name):
        raise argparse.ArgumentTypeError(f"{text!r}: expected letters, digits and any of _.-")
    return name


def _describe(name: str, directory: ClusterDirectory, environ: Mapping[str, str]) -> NodeService:
    servers = scan_servers(directory)
    command = [*_program(environ), "up", str(directory.root)]
    parents = [server.devices for server in servers if server.node != PROXY_NODE]
    for text in (*command, *map(str, parents)):
        if not text.isprintable():
            raise CommandError(f"{text!r}: a unit cannot name a path that contains control characters")
    return NodeService(
        name,
        command,
        directory.root,
        [path for path in parents if not path.is_relative_to(directory.root)],
        [server.address[1] for server in servers],
        _owner(directory.etc) if os.geteuid() == 0 else None,
    )


def _program(environ: Mapping[str, str]) -> list[str]:
    """Returns the command that starts this installation. A checkout's script also keeps its environment up to date."""
    script = environ.get("OBJSTORE_COMMAND")
    return [script] if script else [sys.executable, "-P", "-m", "objstore.cli.main"]


def _owner(path: Path) -> ServiceAccount:
    status = path.stat()
    try:
        user, group = pwd.getpwuid(status.st_uid).pw_name, grp.getgrgid(status.st_gid).gr_name
    except KeyError:
        user = group = ""
    if _ACCOUNT_NAME.fullmatch(user) and _ACCOUNT_NAME.fullmatch(group):
        return ServiceAccount(user, group)
    return ServiceAccount(str(status.st_uid), str(status.st_gid))


def _user_units(environ: Mapping[str, str]) -> Path:
    home = Path(environ.get("HOME") or Path.home())
    return Path(environ.get("XDG_CONFIG_HOME") or home / ".config") / "systemd" / "user"


def _is_same_service(old: str, new: str) -> bool:
    """Returns whether this command wrote the old unit, and both units run the same directory."""
    pattern = re.compile(r"^ExecStart=.* up (.*)$", re.MULTILINE)
    return old.startswith(HEAD) and pattern.findall(old) == pattern.findall(new)


def _say_next_steps(service: NodeService, path: Path, directory: ClusterDirectory, terminal: Terminal) -> None:
    account = service.account
    terminal.say(f"Wrote {path}. The service runs {service.directory} as {account.user if account else 'your user'}.")
    if account is not None and account.user == "root":
        terminal.say("To run it as another user, give the directory and its drives to that user, and install it again.")
    if lock.is_held(directory.run):
        terminal.say("The node is running. Stop it with `objstore down` before you start the service.")
    systemctl = "systemctl" if account else "systemctl --user"
    if pair := owner_key.stored_pair(directory):
        terminal.say(f"Every start needs the root keys. Run `{systemctl} edit {service.name}`, and add these lines:")
        terminal.say("  [Service]")
        terminal.say(f"  Environment={shlex.quote(f'OBJSTORE_ACCESS_KEY={pair.id}')}")
        terminal.say("  Environment=OBJSTORE_SECRET_KEY_FILE=/path/of/a/file/with/the/secret/key")
    terminal.say("To start the service now and at every boot, run:")
    terminal.say(f"  {systemctl} daemon-reload")
    terminal.say(f"  {systemctl} enable --now {service.name}")
    if account is None:
        terminal.say("  loginctl enable-linger")
