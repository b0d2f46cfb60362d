"""The single systemd unit that runs a whole cluster directory with `objstore up`.

Unlike the units in etc/systemd, this one leaves most of the file system writable, so that a drive that is added later
may be mounted anywhere. It has no watchdog, because systemd cannot tell which of the node's processes sends a
notification. The supervisor restarts the processes that die.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.config.units import hardening

HEAD = "# Written by `objstore service install`. Put changes in a drop-in (systemctl edit).\n"
_PLAIN_WORD = re.compile(r"[\w./:=@+,-]+", re.ASCII)
_FIRST_UNPRIVILEGED_PORT = 1024

_UNIT = """\
[Unit]
Description=objstore node
{ordering}
[Service]
Type=notify
NotifyAccess=all
# This optional file sets OBJSTORE_* variables, one NAME=VALUE per line.
EnvironmentFile=-{environment_file}
ExecStart={command}
# A minimal system has no /bin/kill.
ExecReload=/bin/sh -c 'kill -HUP $MAINPID'
SyslogIdentifier=objstore
Restart=on-failure
RestartSec=2
# Do not restart after a configuration error, because it would fail again.
RestartPreventExitStatus=78
# Signal only the supervisor, which stops its processes gracefully. Any that remain are then killed.
KillMode=mixed
TimeoutStopSec=60
LimitNOFILE=1048576
UMask=0027
{system}
[Install]
WantedBy={wanted_by}
"""

_ORDERING = """\
Wants=network-online.target
# The node waits for its drives, but starts without one that cannot be mounted.
After=network-online.target local-fs.target remote-fs.target
RequiresMountsFor={directory}
"""

_SYSTEM = """\
User={user}
Group={group}
# /usr, /boot and /etc are read-only, except for the node's own directories.
ProtectSystem=full
ReadWritePaths={writable}
{hardening}"""


@dataclass(frozen=True, slots=True)
class ServiceAccount:
    """The user and group under which a system service runs, as names or numbers."""

    user: str
    group: str


@dataclass(frozen=True, slots=True)
class NodeService:
    """The description of a node's service.

    command: The program and its arguments. No word or path may contain a control character.
    account: None for a service of the user's own manager (systemctl --user), which cannot be restricted.
    ports: The ports on which the node listens.
    """

    name: str
    command: Sequence[str]
    directory: Path
    drive_parents: Sequence[Path]
    ports: Sequence[int]
    account: ServiceAccount | None


def node_unit(service: NodeService) -> str:
    """Returns the text of the unit."""
    program, *arguments = service.command
    # systemd expands variables in the arguments, but not in the program's path.
    command = " ".join([_word(program), *(_word(each).replace("$", "$$") for each in arguments)])
    if service.account is None:
        environment_file = f"%E/{service.name}.env"
        return HEAD + _UNIT.format(
            ordering="", environment_file=environment_file, command=command, system="", wanted_by="default.target"
        )
    paths = dict.fromkeys([service.directory, *service.drive_parents])
    return HEAD + _UNIT.format(
        ordering=_ORDERING.format(directory=_word(str(service.directory))),
        environment_file=f"/etc/default/{service.name}",
        command=command,
        system=_SYSTEM.format(
            user=service.account.user,
            group=service.account.group,
            writable=" ".join(_word(f"-{path}") for path in paths),
            hardening=hardening(_capabilities(service.account, service.ports)),
        ),
        wanted_by="multi-user.target",
    )


def _capabilities(account: ServiceAccount, ports: Sequence[int]) -> list[str] | None:
    """Root keeps its capabilities, which it needs for other users' directories and for the `user` setting."""
    if account.user == "root":
        return None
    return ["CAP_NET_BIND_SERVICE"] if any(port < _FIRST_UNPRIVILEGED_PORT for port in ports) else []


def _word(text: str) -> str:
    """Quotes one word as systemd.syntax(7) describes, and escapes the specifiers of systemd.unit(5)."""
    if _PLAIN_WORD.fullmatch(text):
        return text
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'
