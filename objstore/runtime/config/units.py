"""The generator of the systemd units in etc/systemd: python -m objstore.runtime.config.units etc/systemd

There is one unit for each server, each daemon and the agent, and a target for a whole storage node. A unit can write
only to the drives and the recon cache, and the agent also to its node's directory. It has no capabilities, and sees no
home directories or device files.

The processes report their state through sd_notify: READY, RELOADING (on SIGHUP), STOPPING and WATCHDOG. WATCHDOG comes
from the process that runs the event loop, which is a child of the main process, hence NotifyAccess=all.
"""

import sys
from collections.abc import Sequence
from pathlib import Path

from objstore.runtime.config.factories import DAEMON_GROUP, Factories, installed
from objstore.runtime.config.server import CLIENT_FACING_ROLES, ROLE_PORTS

NODE_TARGET = "objstore-node.target"
_AGENT = "agent"
_DIRECTORY = "/var/lib/objstore"
"""The directory that `objstore join` is given on such a node."""
_SERVER_STOP_S = 60
_DAEMON_STOP_S = 10
_HEAD = (
    "# Generated (python -m objstore.runtime.config.units etc/systemd). Put changes in a drop-in (systemctl edit).\n"
)

_HARDENING = """\
PrivateDevices=yes
ProtectClock=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectControlGroups=yes
{capabilities}NoNewPrivileges=yes
RestrictSUIDSGID=yes
RestrictNamespaces=yes
RestrictRealtime=yes
LockPersonality=yes
# A process needs AF_NETLINK to find the local addresses, which identify its drives in the rings.
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
# MemoryDenyWriteExecute is not set, because libffi needs writable and executable memory for its closures.
"""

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
# Do not restart after a configuration error, because it would fail again.
RestartPreventExitStatus=78
# The event loop sends the watchdog notifications, so a hung process is restarted.
WatchdogSec=60
# Signal only the main process, which shuts down its workers gracefully. Any that remain are then killed.
KillMode=mixed
TimeoutStopSec={stop_s}
LimitNOFILE=1048576
{priority}
{room}
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
{hardening}UMask=0027

[Install]
WantedBy={wanted_by}
"""

_AFTER_AGENT = f" objstore-{_AGENT}.service"
"""In a multi-node cluster, starting the agent gives the node's directory to the service user and creates the recon
cache in it. That must happen first, because ReadWritePaths= skips paths that do not exist. Without an agent, nothing is
waited for."""

_BACKGROUND = """\
# Background work has a lower priority than requests.
Nice=5
IOSchedulingClass=best-effort
IOSchedulingPriority=6
"""

_WRITABLE_PATHS = """\
# Only the drives and the recon cache are writable. A log_file needs its own ReadWritePaths= line.
ReadWritePaths=-/srv/node -{directory}/cache
CacheDirectory=swift"""

_AGENT_WRITABLE_PATHS = """\
# The agent writes to the node's directory, which systemd gives to the service user, and to drives that it prepares.
ReadWritePaths=-/srv/node
StateDirectory=objstore"""

_TARGET = """\
# `systemctl start objstore-node.target` starts a storage node: its three servers, all its daemons and, if it was set
# up with `objstore join`, its agent.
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
    wanted = sorted(texts.keys() - {f"objstore-{role}.service" for role in CLIENT_FACING_ROLES})
    texts[NODE_TARGET] = _HEAD + _TARGET.format(wants="\n".join(f"Wants={name}" for name in wanted))
    return texts


def hardening(capabilities: Sequence[str] | None = ()) -> str:
    """Returns the directives that restrict a service's access to the kernel.

    capabilities: The capabilities that the service gets, or None to leave those of its user unchanged.
    """
    names = " ".join(capabilities or ())
    bounding = "" if capabilities is None else f"CapabilityBoundingSet={names}\n"
    return _HARDENING.format(capabilities=bounding + (f"AmbientCapabilities={names}\n" if names else ""))


def _server(role: str) -> str:
    is_of_node = role not in CLIENT_FACING_ROLES
    return _HEAD + _SERVICE.format(
        name=role,
        argument=f"/etc/swift/{role}.conf",
        after=_AFTER_AGENT,
        condition="",
        room=_WRITABLE_PATHS.format(directory=_DIRECTORY),
        part_of=f"PartOf={NODE_TARGET}\n" if is_of_node else "",
        stop_s=_SERVER_STOP_S,
        priority="",
        hardening=hardening(),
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
        hardening=hardening(),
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
        hardening=hardening(),
        wanted_by=NODE_TARGET,
    )


def main(argv: Sequence[str]) -> int:
    """Writes all units to a directory."""
    if len(argv) != 1:
        print("usage: python -m objstore.runtime.config.units DIRECTORY", file=sys.stderr)
        return 2
    directory = Path(argv[0])
    directory.mkdir(exist_ok=True)
    for name, text in units().items():
        (directory / name).write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
