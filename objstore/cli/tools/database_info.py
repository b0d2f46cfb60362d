"""The implementation of objstore-account-info and objstore-container-info, which describe a database file.

The commands read only the file and change nothing (storage/db/maintenance/snapshot.py). If swift.conf and the ring are
available, they also check that the file is in the right place and show where its replicas belong.
"""

import argparse
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import Main, tool_main, tool_parser
from objstore.cli.tools import get_nodes
from objstore.core.hashing import partition_of
from objstore.core.policy import Policies
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.shard_range import ShardState
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.storage.db.container.generations import COPIED, MARKER
from objstore.storage.db.location import epoch_of
from objstore.storage.db.maintenance.snapshot import NotADatabase, Row, Snapshot, read_snapshot

DEFAULT_SWIFT_DIR = Path("/etc/swift")
SHARDS_SHOWN = 5
_EXAMPLE = """\
examples:
  objstore-{kind}-info /srv/node/sdb1/{kind}s/1234/abc/0123…abc/0123…abc.db
  objstore-{kind}-info FILE --drop-prefixes --json

Exit codes: 0 success; 1 the file is misplaced; 2 usage error; 78 the file is not a readable {kind} database.
"""
_TIMES = {
    "created_at": "Created at",
    "put_timestamp": "Put Timestamp",
    "delete_timestamp": "Delete Timestamp",
    "status_changed_at": "Status Timestamp",
}
_COUNTS = {"container_count": "Container Count", "object_count": "Object Count", "bytes_used": "Bytes Used"}
_REPORTED = {
    "reported_put_timestamp": "Reported Put Timestamp",
    "reported_delete_timestamp": "Reported Delete Timestamp",
    "reported_object_count": "Reported Object Count",
    "reported_bytes_used": "Reported Bytes Used",
}
_LABELS = {"hash": "Chexor", "id": "UUID"}
_POINTS = {f"x_container_sync_point{n}": f"X-Container-Sync-Point {n}" for n in (1, 2)} | {
    "reconciler_sync_point": "Reconciler Sync Point"
}


@dataclass(frozen=True, slots=True)
class DatabaseFileInfo:
    """The result of inspecting a database file.

    `placed` is its ring location, or None without swift.conf and the ring. `query` is the command that queries its
    replicas, or "" if curl can do that.
    """

    path: Path
    snapshot: Snapshot
    policies: Policies | None
    placed: get_nodes.PartitionLocation | None
    problems: tuple[str, ...]
    query: str = ""

    @property
    def is_deleted(self) -> bool:
        stat = self.snapshot.stat
        if stat.get("status") == "DELETED":
            return True
        count = stat.get("container_count") if self.snapshot.kind == "account" else stat.get("object_count")
        return not count and str(stat.get("delete_timestamp")) > str(stat.get("put_timestamp"))

    @property
    def state(self) -> str:
        """The sharding state of a container: unsharded, sharding, sharded or collapsed."""
        epoch, own = epoch_of(str(self.path)), "/".join(self.snapshot.names)
        if epoch is not None:
            return "sharded" if any(row["name"] != own for row in self.live_ranges) else "collapsed"
        is_sharding = len(list(self.path.parent.glob(f"{self.path.stem.partition('_')[0]}*.db"))) > 1
        return "sharding" if is_sharding else "unsharded"

    @property
    def live_ranges(self) -> list[Row]:
        return [row for row in self.snapshot.shard_ranges if not row["deleted"]]


def info_main(kind: str) -> Main:
    """Returns main() for objstore-<kind>-info, where kind is "account" or "container"."""

    def parser() -> argparse.ArgumentParser:
        found = tool_parser(
            f"objstore-{kind}-info",
            f"Show the contents of one {kind} database and where it belongs.",
            _EXAMPLE.format(kind=kind),
        )
        found.add_argument("file", type=Path, metavar="FILE", help="a database file in a hash directory")
        found.add_argument(
            "-d",
            "--swift-dir",
            type=Path,
            metavar="DIR",
            help=f"directory with the ring and swift.conf (default: {DEFAULT_SWIFT_DIR}, if it exists)",
        )
        found.add_argument(
            "--drop-prefixes", action="store_true", help="show metadata names without prefixes such as X-…-Meta-"
        )
        found.add_argument("--stat-only", action="store_true", help="omit the ring information")
        found.add_argument(
            "-s", "--sync", action="store_true", help="show the incoming and outgoing replication sync points"
        )
        if kind == "container":
            found.add_argument(
                "-v", "--verbose", action="store_true", help="show all shard ranges, including deleted ones"
            )
        found.add_argument("--json", action="store_true", help="print JSON")
        return found

    def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
        return _run(kind, arguments, terminal)

    return tool_main(parser, run)


def _run(kind: str, arguments: argparse.Namespace, terminal: Terminal) -> int:
    path = arguments.file.absolute()
    try:
        snapshot = read_snapshot(path)
    except NotADatabase as error:
        raise CommandError(f"{path}: {error}") from None
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror}") from None
    if snapshot.kind != kind:
        raise CommandError(f"{path}: this is a database of type {snapshot.kind}; see: objstore-{snapshot.kind}-info")
    found = _locate(path, snapshot, None if arguments.stat_only else arguments.swift_dir, arguments.stat_only)
    if arguments.json:
        terminal.say(json.dumps(_as_json(found, arguments.drop_prefixes), indent=2))
    else:
        terminal.say("\n".join(_lines(found, arguments)))
    for problem in found.problems:
        terminal.report_problem(f"{path}: {problem}")
    return FAILED if found.problems else OK


def _locate(path: Path, snapshot: Snapshot, swift_dir: Path | None, is_stat_only: bool) -> DatabaseFileInfo:
    """Adds the ring location to a snapshot. An explicit swift_dir must be usable, but /etc/swift may be missing."""
    if is_stat_only or (swift_dir is None and not presence.is_reachable(DEFAULT_SWIFT_DIR / "swift.conf")):
        return DatabaseFileInfo(path, snapshot, None, None, ())
    swift_dir = swift_dir or DEFAULT_SWIFT_DIR
    ring_file = swift_dir / f"{snapshot.kind}.ring.gz"
    try:
        cluster = load_cluster(swift_dir)
        ring = load(ring_file)
    except RingFileError as error:
        raise CommandError(str(error)) from None
    except ConfigError as error:
        raise CommandError(*map(str, error.problems)) from None
    digest = cluster.secrets.digest(*snapshot.names)
    partition = partition_of(digest, 32 - ring.part_power)
    problems = [] if path.parent.name == digest.hex() else [f"the file is misplaced: its name hashes to {digest.hex()}"]
    if len(path.parents) > 2 and path.parents[2].name != str(partition):
        problems.append(f"the file belongs in partition {partition}")
    placed = get_nodes.locate_partition(snapshot.names, partition, digest.hex(), snapshot.kind, 0, ring)
    query = get_nodes.head_command(ring_file, swift_dir, snapshot.names) if cluster.traffic.requires_key else ""
    return DatabaseFileInfo(path, snapshot, cluster.policies, placed, tuple(problems), query)


def _metadata(snapshot: Snapshot, drops_prefixes: bool) -> dict[str, dict[str, str]]:
    """Returns the non-empty metadata grouped by kind, optionally without the prefixes of the names."""
    title = snapshot.kind.title()
    kinds = {"System Metadata": f"X-{title}-Sysmeta-", "User Metadata": f"X-{title}-Meta-"}
    grouped: dict[str, dict[str, str]] = {**{kind: {} for kind in kinds}, "Other Metadata": {}}
    for name, (value, _) in sorted(snapshot.metadata.items()):
        if value != "":
            kind, prefix = next(
                (item for item in kinds.items() if name.lower().startswith(item[1].lower())), ("Other Metadata", "")
            )
            grouped[kind][name[len(prefix) :] if drops_prefixes else name] = value
    return grouped


def _as_json(found: DatabaseFileInfo, drops_prefixes: bool) -> dict[str, object]:
    snapshot = found.snapshot
    output: dict[str, object] = {
        "path": str(found.path),
        "kind": snapshot.kind,
        "is_deleted": found.is_deleted,
        **{name: value for name, value in snapshot.stat.items() if name != "metadata"},
        "policies": [dict(row) for row in snapshot.policies],
        "pending_rows": snapshot.pending,
        "metadata": {
            kind.split()[0].lower(): items for kind, items in _metadata(snapshot, drops_prefixes).items()
        },
        "incoming_sync": [dict(row) for row in snapshot.incoming],
        "outgoing_sync": [dict(row) for row in snapshot.outgoing],
        "problems": list(found.problems),
    }  # fmt: skip
    if snapshot.kind == "container":
        output |= {"db_state": found.state, "shard_ranges": [dict(row) for row in snapshot.shard_ranges]}
    if snapshot.shown_count is not None:
        output["shown_count"] = snapshot.shown_count
    if found.placed is not None:
        output["ring"] = get_nodes.as_json(found.placed)
    return output


def _lines(found: DatabaseFileInfo, arguments: argparse.Namespace) -> list[str]:
    snapshot, stat = found.snapshot, found.snapshot.stat
    names = [_text(name) for name in snapshot.names]
    lines = [f"Path: /{'/'.join(names)}"]
    lines += [f"  {title}: {name}" for title, name in zip(("Account", "Container"), names, strict=False)]
    lines.append(f"  Deleted: {found.is_deleted}")
    if found.placed is not None:
        lines.append(f"  {snapshot.kind.title()} Hash: {found.placed.hash_hex}")
    lines.append("Metadata:")
    for columns in (_TIMES, _COUNTS, _REPORTED, _LABELS, _POINTS):
        lines += [f"  {title}: {_value(name, stat[name])}" for name, title in columns.items() if name in stat]
    if snapshot.kind == "container":
        lines.append(f"  Storage Policy: {_policy(stat.get('storage_policy_index', 0), found.policies)}")
    if snapshot.shown_count is not None:
        lines.append(f"  Listed Keys: {snapshot.shown_count} (the object counts include all versions and markers)")
    lines += _policy_lines(found)
    lines.append(f"  Pending Rows: {snapshot.pending}")
    for kind, items in _metadata(snapshot, arguments.drop_prefixes).items():
        lines += [f"  {kind}:"] + [f"    {_text(name)}: {_text(value)}" for name, value in items.items()]
        lines[-1:] = [f"  No {kind.lower()}"] if not items else lines[-1:]
    if arguments.sync:
        lines += _sync_lines("Incoming", snapshot.incoming) + _sync_lines("Outgoing", snapshot.outgoing)
    if snapshot.kind == "container":
        lines += _shard_lines(found, arguments.verbose)
    if found.placed is not None:
        lines += ["", *get_nodes.lines(found.placed, found.query)]
    return lines


def _policy_lines(found: DatabaseFileInfo) -> Iterator[str]:
    for row in found.snapshot.policies:
        counts = " ".join(f"{name}={row[name]}" for name in _COUNTS if name in row)
        yield f"  Policy {_policy(row['storage_policy_index'], found.policies)}: {counts}"


def _policy(index: object, policies: Policies | None) -> str:
    known = policies.by_index(index) if policies is not None and isinstance(index, int) else None
    return f"{known.name} ({index})" if known is not None else str(index)


def _sync_lines(direction: str, rows: tuple[Row, ...]) -> list[str]:
    output = [f"  {_text(row['remote_id'])}: {row['sync_point']} ({_time(row.get('updated_at'))})" for row in rows]
    return [f"{direction} Sync Points:", *(output or ["  none"])]


def _shard_lines(found: DatabaseFileInfo, is_verbose: bool) -> Iterator[str]:
    stored = found.snapshot.shard_ranges
    ranges = (
        [row for row in stored if not str(row["name"]).startswith((MARKER, COPIED))]
        if is_verbose
        else found.live_ranges
    )
    yield f"Sharding State: {found.state}"
    yield from (f"Shard Generation: {_time(row['timestamp'])}" for row in stored if row["name"] == MARKER)
    if not ranges:
        return
    own = "/".join(found.snapshot.names)
    if active := [row for row in found.live_ranges if row["state"] == ShardState.ACTIVE and row["name"] != own]:
        object_count, bytes_used = (
            sum(int(str(row[name])) for row in active) for name in ("object_count", "bytes_used")
        )
        yield f"Active Shards: {len(active)}, with {object_count} objects and {bytes_used} bytes"
    yield f"Shard Ranges ({len(ranges)}):"
    for row in ranges if is_verbose else ranges[:SHARDS_SHOWN]:
        yield f"  {_text(row['name'])}{'  deleted' if row['deleted'] else ''}"
        yield f"    {_text(row['lower'])!r} < name <= {_text(row['upper'])!r}, {_state(row)}"
        yield f"    {row['object_count']} objects, {row['bytes_used']} bytes, {_time(row['timestamp'])}"
    if not is_verbose and len(ranges) > SHARDS_SHOWN:
        yield f"  … and {len(ranges) - SHARDS_SHOWN} more; -v shows them all"


def _state(row: Mapping[str, object]) -> str:
    value = row["state"]
    try:
        return f"{ShardState(int(str(value))).name.lower()} ({value})"
    except ValueError:
        return str(value)


def _value(name: str, value: object) -> str:
    return _time(value) if name in _TIMES or name.endswith("_timestamp") else _text(value)


def _time(value: object) -> str:
    text = _text(value)
    try:
        return f"{Timestamp.parse(text).isoformat} ({text})" if text not in ("0", "None", "") else text
    except InvalidTimestamp:
        return text


def _text(value: object) -> str:
    """Returns a value from the file as one printable line."""
    return "".join(each if each.isprintable() else "?" for each in str(value))
