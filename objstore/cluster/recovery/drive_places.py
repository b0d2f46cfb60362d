"""Assigns the drives that were found to their names in the rings, wherever they are mounted.

A drive's label says which drive it is. The links in DIR/nodes, or the setting `devices` of a node whose drives are
siblings, are changed to lead there. Nothing is written to a drive.

DIR/etc/drives.json, {"<node>/<drive>": target}, repeats the links, so that DIR/etc alone describes a directory.
"""

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import places_of
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, recon_directories, scan_servers
from objstore.cluster.recovery.survey import FoundDrive
from objstore.cluster.setup.drives import DriveError
from objstore.cluster.setup.ini_defaults import set_defaults
from objstore.cluster.setup.replaced_drives import record_absence
from objstore.cluster.state import members
from objstore.core.wire.identity import cluster_id
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.comments import has_comment
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs

LINKS_FILE = "drives.json"


@dataclass(frozen=True, slots=True)
class NodePlaces:
    """The storage servers of one node, and the names and addresses that the rings give its drives.

    members: For each member of a multi-node cluster, by its id, whether it is this node.
    """

    name: str
    servers: tuple[ServerFile, ...]
    drives: tuple[str, ...]
    addresses: frozenset[str]
    members: Mapping[str, bool] = field(default_factory=dict)

    def has_used(self, drive: FoundDrive) -> bool:
        """Returns whether a drive was last used here. The address in its label may since have gone to another node."""
        return self.members.get(drive.copy.node if drive.copy else "", drive.address in self.addresses)

    @property
    def devices(self) -> Path:
        return Path(os.path.normpath(self.servers[0].devices))

    @property
    def paths(self) -> list[Path]:
        return [self.devices / name for name in self.drives]


def node_places(directory: ClusterDirectory) -> list[NodePlaces]:
    """Returns the directory's nodes. Raises ConfigError."""
    servers = [server for server in scan_servers(directory) if server.node != PROXY_NODE]
    found = []
    for node in dict.fromkeys(server.node for server in servers):
        own = tuple(server for server in servers if server.node == node)
        places = [places_of(server).current for server in own]
        names = sorted({name for each in places for name in each.own_names})
        addresses = frozenset().union(*(each.own_addresses for each in places))
        found.append(NodePlaces(node, own, tuple(names), addresses, _members(directory, own[0])))
    return found


def has_outside_drives(directory: ClusterDirectory, nodes: Sequence[NodePlaces]) -> bool:
    """Returns whether any drive could outlast the directory, because it is not just a folder in it."""
    paths = (path for node in nodes for path in node.paths)
    return any(not path.is_relative_to(directory.root) or presence.is_symlink(path) for path in paths)


def _members(directory: ClusterDirectory, server: ServerFile) -> dict[str, bool]:
    with suppress(members.MembersError):  # The start reports this file.
        known, (host, port) = members.read(directory.etc), server.address
        found = {each.id: each.ip == host and port in each.ports.values() for each in (known.nodes if known else ())}
        if any(found.values()):
            return found
    return {}


def remember_links(directory: ClusterDirectory, nodes: Sequence[NodePlaces], fs: Fs) -> None:
    """Brings drives.json up to date. The entry of a link that has vanished is kept. Raises OSError."""
    known, links = _remembered(directory), {}
    for key, link in _links(directory, nodes):
        if presence.is_symlink(link):
            links[key] = os.readlink(link)
        elif key in known and not presence.lexists(link):
            links[key] = known[key]
    if links != known:
        fs.replace_file(str(directory.etc / LINKS_FILE), (json.dumps(links, indent=1) + "\n").encode())


def restore_links(directory: ClusterDirectory, nodes: Sequence[NodePlaces], fs: Fs, *, replaces: bool) -> None:
    """Creates the missing links of drives.json, and with `replaces` also those that differ. Raises OSError."""
    known = _remembered(directory)
    for key, link in _links(directory, nodes):
        if key in known and (not presence.lexists(link) or (replaces and presence.is_symlink(link))):
            _link(link, known[key], fs)


def place_drives(
    directory: ClusterDirectory,
    nodes: Sequence[NodePlaces],
    given: Sequence[Path],
    found: Mapping[Path, FoundDrive],
    fs: Fs,
) -> list[str]:
    """Makes the servers reach the given drives, and returns a message for each change. Raises DriveError or OSError.

    found: The survey of the given paths, and of the paths of `nodes`.
    """
    cluster, messages = load_cluster(directory.etc), []
    own_id = cluster_id(cluster.secrets)
    for node in nodes:

        def name_of(drive: FoundDrive, node: NodePlaces = node) -> str:
            is_own = drive.cluster == own_id and node.has_used(drive) and drive.name in node.drives
            return drive.name if is_own else ""

        present = {path.name: found[path] for path in node.paths if name_of(found[path]) == path.name}
        named: dict[str, FoundDrive] = {}
        for path in given:
            name = name_of(found[path])
            if name and named.setdefault(name, found[path]).data != found[path].data:
                raise DriveError(
                    f"{named[name].data} and {found[path].data} are both the drive {node.name}/{name}; leave the one "
                    "that was replaced out of --drives"
                )
        # A drive that the operator names, such as a clone, takes precedence over one at the previous place.
        moved = {name: each for name, each in named.items() if name not in present or present[name].data != each.data}
        absent = [name for name in node.drives if name not in present and name not in moved]
        # The directory has been lost if its drives have labels but it has no cache.
        if (present or moved) and not presence.is_dir(recon_directories(directory)[node.name]):
            for name in absent:
                record_absence(directory, node.name, name, fs)
            if len(nodes) == 1:
                moved |= _replacements(node, absent, [found[path] for path in given], found)
        if moved:
            _move(directory, node, present, moved, fs)
            messages += [f"the drive {node.name}/{name} is at {_shown(each)}" for name, each in sorted(moved.items())]
    return messages


def absent_drives(
    nodes: Sequence[NodePlaces], given: Sequence[Path], found: Mapping[Path, FoundDrive], *, needs_label: bool
) -> list[str]:
    """Returns <node>/<drive> for each drive that is neither at its place nor given. The arguments are those of
    place_drives(). Without `needs_label`, any directory counts, even a hung one, because a new drive has no
    label yet."""
    return [
        f"{node.name}/{path.name}"
        for node in nodes
        for path in node.paths
        if (needs_label or not (found[path].exists or found[path].problem))
        and not any(found[each].name == path.name and node.has_used(found[each]) for each in (path, *given))
    ]


def _replacements(
    node: NodePlaces, absent: Sequence[str], given: Sequence[FoundDrive], found: Mapping[Path, FoundDrive]
) -> dict[str, FoundDrive]:
    """Gives the names of absent drives to the blank paths, preferably to a path that has the same name."""
    in_use = {_shown(found[path]) for path in node.paths}
    blank = {_shown(drive): drive for drive in given if drive.is_blank and _shown(drive) not in in_use}
    wanted = {_shown(drive) for drive in given if drive.is_blank}
    names = [name for name in absent if _shown(found[node.devices / name]) not in wanted]
    same = {path.name: blank.pop(path) for path in list(blank) if path.name in names and _is_only(path, blank)}
    return same | dict(zip((name for name in names if name not in same), blank.values(), strict=False))


def _is_only(path: Path, paths: Mapping[Path, FoundDrive]) -> bool:
    return sum(other.name == path.name for other in paths) == 1


def _move(
    directory: ClusterDirectory,
    node: NodePlaces,
    present: Mapping[str, FoundDrive],
    moved: Mapping[str, FoundDrive],
    fs: Fs,
) -> None:
    drives, links = {**present, **moved}, directory.nodes / node.name
    used = [drive for drive in drives.values() if not drive.is_blank]
    is_linked = any(Path(drive.data).name == LINKED_DATA for drive in used)
    parents = {Path(drive.data).parent for drive in drives.values()}
    root = str(min(parents))
    are_siblings = len(parents) == 1 and all(Path(drive.data).name == name for name, drive in drives.items())
    if are_siblings and root.isprintable() and "%" not in root and not has_comment("devices", root):
        _configure(node, root, all(drive.is_mounted for drive in used))
        return
    for name in node.drives:
        if name in moved:
            drive = moved[name]
            _link(links / name, str(_shown(drive) / LINKED_DATA) if is_linked else drive.data, fs)
        elif node.devices != links:
            _link(links / name, str(node.devices / name), fs)
    if not is_linked or node.devices != links:
        is_mounted = not is_linked and all(drive.is_mounted for drive in used)
        _configure(node, "", is_mounted, links)


def _configure(node: NodePlaces, root: str, is_mounted: bool, links: Path | None = None) -> None:
    for server in node.servers:
        devices = root if links is None else f"%(here)s/{os.path.relpath(links, server.ini.here)}"
        set_defaults(server.ini.path, {"devices": devices, "mount_check": "yes" if is_mounted else "no"})


def _shown(drive: FoundDrive) -> Path:
    """Returns the path of a drive as its operator names it."""
    data = Path(drive.data)
    return data.parent if data.name == LINKED_DATA else data


def _link(link: Path, target: str, fs: Fs) -> None:
    fs.make_directories(str(link.parent))
    if not presence.is_symlink(link) and presence.is_usable_dir(link) and not fs.remove_directory(str(link)):
        raise DriveError(f"{link}: is a directory with files, but the drive is at {target}; move the directory away")
    fs.replace_symlink(target, str(link))
    fs.sync_directory(str(link.parent))


def _links(directory: ClusterDirectory, nodes: Sequence[NodePlaces]) -> Iterator[tuple[str, Path]]:
    for node in nodes:
        if node.devices == directory.nodes / node.name:
            yield from ((f"{node.name}/{path.name}", path) for path in node.paths)


def _remembered(directory: ClusterDirectory) -> dict[str, str]:
    try:
        found = json.loads((directory.etc / LINKS_FILE).read_bytes())
    except FileNotFoundError, ValueError:
        return {}
    return {key: target for key, target in found.items() if isinstance(target, str)} if isinstance(found, dict) else {}
