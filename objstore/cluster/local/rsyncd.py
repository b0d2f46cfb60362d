"""Generation of rsyncd.conf, which limits the directories that other nodes' replicators may write to.

    [object_6200]       the object server at port 6200: the objects and objects-N directories of its drives
    [container_6201]    the container server: the tmp directories of its drives, where databases arrive
    [account_6202]      the account server: the same

Modules are writable, but cannot be read or listed. Nothing can be deleted or overwritten in place, and received
symbolic links are munged. `objstore up` rewrites the file at every start, and runs one rsync daemon on loopback for all
nodes of a directory. Before each transfer that daemon runs CHECK_SCRIPT, which checks the sender's cluster and the
drive's label. On a dedicated node, rsync is a system service (etc/rsyncd.conf-sample).

See doc/formats/replication.md and rsyncd.conf(5).
"""

import os
import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from objstore.cluster.local.servers import ServerFile
from objstore.cluster.trust.rsync_access import ACCESS_FILE
from objstore.replication.rsync_module import CLUSTER_OPTION, REFUSAL
from objstore.ring.identity.drive_label import DIRECTORY as LABELS
from objstore.runtime.disk.devices import NO_RESERVE, Reserve
from objstore.runtime.net.listen import Address, format_address
from objstore.storage.inspection import never_copied

FILE_NAME = "rsyncd.conf"
CHECK_NAME = "rsyncd-check.sh"
CHECK_SCRIPT = f"""\
# Written by objstore up at every start. rsync runs it before each transfer, with these arguments:
#     CLUSTER_ID KIND ADDRESS_PATTERN RESERVE (in bytes, or in percent if it ends in p)
# It refuses a sender of another cluster, a drive that has reached its reserve, and any folder that the module's own
# server has not labelled as its drive. It also refuses links, which rsync does not follow. The sender then uses ssync.
refuse() {{
    echo "{REFUSAL}$1"
    exit 1
}}
sender=$(env | sed -n 's/^RSYNC_ARG[0-9]*={CLUSTER_OPTION}//p')
[ "${{sender:-$1}}" = "$1" ] || refuse "this daemon belongs to another cluster ($1)"
drive=${{RSYNC_REQUEST#*/}}
case /$drive/ in */../*) refuse "the path leaves its drive" ;; esac
drive=${{drive%%/*}}
[ -L "$RSYNC_MODULE_PATH/$drive" ] && refuse "$drive is a symbolic link"
stat -f -c '%a %b %S' "$RSYNC_MODULE_PATH/$drive" 2>/dev/null |
    awk -v r="$4" '$2 && $1 * $3 <= (r ~ /p/ ? r * $2 * $3 / 100 : r + 0) {{ full = 1 }} END {{ exit !full }}' &&
    refuse "$drive is full"
for label in "$RSYNC_MODULE_PATH/$drive/{LABELS}/$2"*; do
    [ -f "$label" ] && read -r cluster name _ address replication _ <"$label" || continue
    [ "$cluster $name" = "$1 $drive" ] || continue
    case $address in $3) exit 0 ;; esac
    case $replication in $3) exit 0 ;; esac
done
refuse "$drive is not labelled as a drive of this server; see objstore status on its node"
"""
_OURS = re.compile(r"rsync://(?P<ip>127\.0\.0\.1|\{replication_ip\}):(?P<port>[0-9]{1,5})/")
_FILTERS = {
    "object": "".join(f"- /*/*/{pattern} " for pattern in never_copied())
    + "+ /*/ + /*/objects/*** + /*/objects-*/*** - *",
    "container": "+ /*/ + /*/tmp/*** - *",
    "account": "+ /*/ + /*/tmp/*** - *",
}
_MAX_CONNECTIONS = 8
_HEAD = """\
# {title}
# The replicators of other nodes can write to every module. No module can be read or listed.
address = {ip}
port = {port}
use chroot = no
munge symlinks = yes
numeric ids = yes
reverse lookup = no
hosts allow = {hosts}
read only = no
write only = yes
list = no
max connections = {connections}
timeout = 900
refuse options = delete* remove-source-files inplace append append-verify partial* copy-links devices specials
"""
_OWNER = """\
uid = {uid}
gid = {gid}
"""
_MODULE = """
[{name}]
path = {path}
lock file = {lock}
filter = {filter}
"""


@dataclass(frozen=True, slots=True)
class RsyncAddress:
    """The address on which the rsync daemon of a directory listens."""

    ip: str
    port: int


@dataclass(frozen=True, slots=True)
class RsyncModule:
    """One module of the rsync daemon.

    name: The module's name in URLs.
    kind: The kind of server whose files it accepts.
    path: The parent directory of the drives.
    address: The address of its server, or None if transfers are not checked.
    reserve: The free space at which its drives refuse transfers.
    """

    name: str
    kind: str
    path: str
    address: Address | None = None
    reserve: Reserve = NO_RESERVE


@dataclass(frozen=True, slots=True)
class TransferCheck:
    """The path of a file that contains CHECK_SCRIPT, and this cluster's ID."""

    script: str
    cluster: str


def listening(servers: Iterable[ServerFile], *, is_of_several: bool = False) -> RsyncAddress | None:
    """Returns the rsync daemon's address, from the rsync_module setting of a replicator.

    Returns None if no replicator names a loopback port, as in directories of older releases. With `is_of_several`, the
    directory is one node of a multi-node cluster, and a {replication_ip} template stands for this node's address.
    """
    for server in servers:
        for section, entries in server.ini.sections.items():
            entry = entries.get("rsync_module") if section.endswith("-replicator") else None
            matched = _OURS.match(entry.value.strip()) if entry is not None else None
            if matched is None or int(matched["port"]) > 65535:
                continue
            if matched["ip"].startswith("127."):
                return RsyncAddress(matched["ip"], int(matched["port"]))
            if is_of_several:
                return RsyncAddress(server.address[0], int(matched["port"]))
    return None


def modules(servers: Iterable[ServerFile]) -> list[RsyncModule]:
    """Returns one module for each storage server. Modules are named by port, because the nodes of a directory share an
    address."""
    found = []
    for server in servers:
        kind = server.role.removesuffix("-server")
        if kind in _FILTERS:
            found.append(
                RsyncModule(
                    f"{kind}_{server.address[1]}", kind, os.path.abspath(server.devices), server.address, server.reserve
                )
            )
    return found


def text(
    where: RsyncAddress,
    served: Sequence[RsyncModule],
    lock_file: str,
    owner: tuple[int, int] | None,
    others: Iterable[str] = (),
    check: TransferCheck | None = None,
    access_file: str = "",
) -> str:
    """Returns the text of rsyncd.conf.

    owner: The (uid, gid) of received files when rsync runs as root.
    others: The addresses and networks that may send files, in addition to the daemon's own address.
    access_file: The path of the settings that apply the traffic policy (cluster/trust/rsync_access.py).
    """
    parts = [
        _HEAD.format(
            title="Written by objstore up at every start.",
            ip=where.ip,
            port=where.port,
            hosts=" ".join(sorted({where.ip, *others})),
            connections=_MAX_CONNECTIONS * max(1, len(served)),
        )
    ]
    if owner is not None:
        parts.append(_OWNER.format(uid=owner[0], gid=owner[1]))
    if access_file:
        parts.append(f"&merge {access_file}\n")
    parts += [_module(module, lock_file) + _check_line(module, check) for module in served]
    return "".join(parts)


def allowed(text: str) -> list[str]:
    """Returns the `hosts allow` list in the text of an rsyncd.conf. An empty list means that all hosts are allowed."""
    lines = (line.partition("=") for line in text.splitlines())
    return next((value.split() for name, _, value in lines if name.strip() == "hosts allow"), [])


def sample() -> str:
    """Returns the text of etc/rsyncd.conf-sample, for a dedicated node."""
    head = _HEAD.format(
        title="rsyncd.conf for a storage node. Set hosts allow to the replication network of all nodes.",
        ip="0.0.0.0",
        port=873,
        hosts="10.0.0.0/8",
        connections=_MAX_CONNECTIONS * len(_FILTERS),
    )
    served = [RsyncModule(kind, kind, "/srv/node") for kind in _FILTERS]
    owner = "uid = swift\ngid = swift\n"
    access = "# Enable this line after `objstore traffic --conf /etc/swift` has written the file:\n"
    access += f"# &merge /etc/swift/{ACCESS_FILE}\n"
    return head + owner + access + "".join(_module(module, "/run/lock/rsync-objstore") for module in served)


def _check_line(module: RsyncModule, check: TransferCheck | None) -> str:
    if check is None or module.address is None:
        return ""
    ip, port = module.address
    # This is a shell pattern, in which the brackets of an IPv6 address need escaping.
    pattern = f"*:{port}" if ip in ("0.0.0.0", "::") else format_address(module.address).replace("[", "[[]")
    # rsync would expand a percent sign.
    reserve = f"{module.reserve.amount:f}{'p' if module.reserve.is_percent else ''}"
    return f"pre-xfer exec = {shlex.join(['/bin/sh', check.script, check.cluster, module.kind, pattern, reserve])}\n"


def _module(module: RsyncModule, lock_file: str) -> str:
    # Each module has its own lock file, because rsync counts connections per lock file.
    lock = f"{lock_file}.{module.name}"
    return _MODULE.format(name=module.name, path=module.path, lock=lock, filter=_FILTERS[module.kind])
