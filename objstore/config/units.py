"""The generator of the systemd units in etc/systemd: python -m objstore.config.units etc/systemd

There is one unit for each server, each daemon and the agent, and a target for a whole storage node. A unit can write
only to the drives and the recon cache, and the agent also to its node's directory. It has no capabilities, and sees no
home directories or device files.

The processes report their state through sd_notify: READY, RELOADING (on SIGHUP), STOPPING and WATCHDOG. WATCHDOG comes
from the process that runs the event loop, which is a child of the main process, hence NotifyAccess=all.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

from objstore.config.factories import DAEMON_GROUP, Factories, installed
from objstore.config.server import FOR_PEOPLE, ROLE_PORTS

NODE_TARGET = "objstore-node.target"
_AGENT = "agent"
_DIRECTORY = "/var/lib/objstore"
"""The directory that `objstore join` is given on such a node."""
_SERVER_STOP_S = 60
_DAEMON_STOP_S = 10
_HEAD = "# Generated (python -m objstore.config.units etc/systemd): put changes into a drop-in (systemctl edit).\n"

_SERVICE = """\
[Unit]
Description=objstore {name}
Wants=network-online.target
After=network-online.target{after}
{condition}{part_of}
[Service]
Type=notify
NotifyAccess=all
ExecStart=/opt/objstore/bin/objstore-{name} {argument}
ExecReload=/bin/kill -HUP $MAINPID
User=swift
Group=swift
Restart=on-failure
RestartSec=2
# A configuration that cannot be used does not get better by trying again.
RestartPreventExitStatus=78
# The loop that does the work says that it turns; a process that hangs is started anew.
WatchdogSec=60
# First the main process: it gives the others the time that they need. Only then everything may be killed.
KillMode=mixed
TimeoutStopSec={stop_s}
LimitNOFILE=1048576
{priority}
{room}
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectClock=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectControlGroups=yes
CapabilityBoundingSet=
NoNewPrivileges=yes
RestrictSUIDSGID=yes
RestrictNamespaces=yes
RestrictRealtime=yes
LockPersonality=yes
# AF_NETLINK: how a process finds the addresses of its machine, and so its own devices in the rings.
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
# Not MemoryDenyWriteExecute: libffi makes its closures in memory that is both.
UMask=0027

[Install]
WantedBy={wanted_by}
"""

_AFTER_AGENT = f" objstore-{_AGENT}.service"
"""In a multi-node cluster, starting the agent gives the node's directory to the service user and creates the recon
cache in it. That must happen first, because ReadWritePaths= skips paths that do not exist. Without an agent, nothing is
waited for."""

_BACKGROUND = """\
# Background work gives way to requests.
Nice=5
IOSchedulingClass=best-effort
IOSchedulingPriority=6
"""

_WRITABLE_PATHS = """\
# Room to write: the disks, the recon cache, and nothing else. A log_file needs a ReadWritePaths= of its own.
ReadWritePaths=-/srv/node -{directory}/cache
CacheDirectory=swift"""

_AGENT_WRITABLE_PATHS = """\
# Room to write: the node's directory, which belongs to the user then, and the disks, for drives that are to join.
ReadWritePaths=-/srv/node
StateDirectory=objstore"""

_TARGET = """\
# systemctl start objstore-node.target    a storage node: its three servers, all its daemons, and where `objstore join`
#                                         made it a node of a cluster, its agent
[Unit]
Description=objstore storage node
{wants}

[Install]
WantedBy=multi-user.target
"""


def units(known: Factories | None = None) -> dict[str, str]:
    """Returns the text of every unit, by file name."""
    daemons = (known or installed()).names(DAEMON_GROUP)
    texts = {f"objstore-{role}.service": _server(role) for role in ROLE_PORTS}
    texts |= {f"objstore-{name}.service": _daemon(name) for name in daemons}
    texts[f"objstore-{_AGENT}.service"] = _agent()
    wanted = sorted(texts.keys() - {f"objstore-{role}.service" for role in FOR_PEOPLE})
    texts[NODE_TARGET] = _HEAD + _TARGET.format(wants="\n".join(f"Wants={name}" for name in wanted))
    return texts


def _server(role: str) -> str:
    is_of_node = role not in FOR_PEOPLE
    return _HEAD + _SERVICE.format(
        name=role,
        argument=f"/etc/swift/{role}.conf",
        after=_AFTER_AGENT,
        condition="",
        room=_WRITABLE_PATHS.format(directory=_DIRECTORY),
        part_of=f"PartOf={NODE_TARGET}\n" if is_of_node else "",
        stop_s=_SERVER_STOP_S,
        priority="",
        wanted_by=NODE_TARGET if is_of_node else "multi-user.target",
    )


def _daemon(name: str) -> str:
    return _HEAD + _SERVICE.format(
        name=name,
        argument=f"/etc/swift/{name.partition('-')[0]}-server.conf",
        after=_AFTER_AGENT,
        condition="",
        room=_WRITABLE_PATHS.format(directory=_DIRECTORY),
        part_of=f"PartOf={NODE_TARGET}\n",
        stop_s=_DAEMON_STOP_S,
        priority=_BACKGROUND,
        wanted_by=NODE_TARGET,
    )


def _agent() -> str:
    return _HEAD + _SERVICE.format(
        name=_AGENT,
        argument=_DIRECTORY,
        after="",
        condition=f"ConditionPathExists={_DIRECTORY}/etc/cluster.json\n",
        room=_AGENT_WRITABLE_PATHS,
        part_of=f"PartOf={NODE_TARGET}\n",
        stop_s=_DAEMON_STOP_S,
        priority="",
        wanted_by=NODE_TARGET,
    )


def main(argv: Sequence[str]) -> int:
    """Writes all units to a directory."""
    if len(argv) != 1:
        print("usage: python -m objstore.config.units DIRECTORY", file=sys.stderr)
        return 2
    directory = Path(argv[0])
    directory.mkdir(exist_ok=True)
    for name, text in units().items():
        (directory / name).write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
