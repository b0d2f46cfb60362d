"""objstore-object-info: shows the metadata of one object file and verifies its body.

The command reads a .data, .meta or .ts file and prints the name, the timestamps, the metadata by kind and the digest of
the body. If swift.conf and the ring are available, it also checks that the file is in the right place. It does not
change or quarantine anything.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.config.cluster import load_cluster
from objstore.core.hashing import partition_of
from objstore.core.policy import policy_directory
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.storage.inspection import read_file
from objstore.storage.replicas import DamagedObject
from objstore.storage.stored_file import StoredFile

_EXAMPLE = """\
example:
  objstore-object-info /srv/node/sdb1/objects/1234/abc/0123…abc/1700000000.00000.data

Exit codes: 0 success; 1 the file is corrupt or misplaced; 78 the file cannot be read.
"""
DEFAULT_SWIFT_DIR = Path("/etc/swift")
_OWN = ("content-length", "content-type", "etag", "x-timestamp")


@dataclass(frozen=True, slots=True)
class ObjectFileInfo:
    """The result of inspecting one object file.

    digest: The MD5 of the body, or "" if the body was not read.
    problems: One sentence per problem. It is empty if all checks passed.
    """

    path: Path
    size: int
    metadata: StoredFile
    digest: str
    problems: tuple[str, ...]
    place: Mapping[str, object]


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-object-info", "Show the metadata of one object file and verify its body.", _EXAMPLE)
    parser.add_argument("file", type=Path, metavar="FILE", help="a .data, .meta or .ts file in a hash directory")
    parser.add_argument("-n", "--no-check-etag", action="store_true", help="do not read the body")
    parser.add_argument(
        "-d",
        "--swift-dir",
        type=Path,
        metavar="DIR",
        help=f"directory with the rings and swift.conf (default: {DEFAULT_SWIFT_DIR}, if it exists)",
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    path = arguments.file.absolute()
    try:
        stored = read_file(path)
        digest = "" if arguments.no_check_etag or stored.body is None else _digest(stored.body())
    except DamagedObject as error:
        raise CommandError(f"{path}: {error.reason}") from None
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror}") from None
    place, misplaced = _place(stored, arguments.swift_dir)
    found = ObjectFileInfo(path, stored.size, stored, digest, (*_damage(stored, digest), *misplaced), place)
    terminal.say(json.dumps(_as_json(found), indent=2) if arguments.json else "\n".join(_lines(found)))
    for problem in found.problems:
        terminal.report_problem(f"{path}: {problem}")
    return FAILED if found.problems else OK


def _digest(pieces: Iterable[bytes]) -> str:
    digest = hashlib.md5(usedforsecurity=False)
    for piece in pieces:
        digest.update(piece)
    return digest.hexdigest()


def _damage(stored: StoredFile, digest: str) -> list[str]:
    """Returns the differences between the file's contents and its metadata."""
    if stored.body is None:
        return []
    problems = []
    stated = stored.headers.get("content-length")
    if stated != str(stored.size):
        problems.append(f"the file has {stored.size} bytes, but its Content-Length is {stated}")
    etag = stored.headers.get("etag", "").strip('"')
    if digest and digest != etag:
        problems.append(f"the MD5 of the body is {digest}, but the ETag is {etag}")
    return problems


def _place(stored: StoredFile, swift_dir: Path | None) -> tuple[dict[str, object], list[str]]:
    """Returns where the file belongs, and the problems with its actual location. Both are empty without swift.conf."""
    if swift_dir is None and not (DEFAULT_SWIFT_DIR / "swift.conf").exists():
        return {}, []
    swift_dir = swift_dir or DEFAULT_SWIFT_DIR
    digest = load_cluster(swift_dir).secrets.digest(*stored.name.split("/", 3)[1:])
    place: dict[str, object] = {"hash": digest.hex()}
    problems = [] if stored.hash_hex == digest.hex() else [f"the file is misplaced: its name hashes to {digest.hex()}"]
    index = stored.policy_index
    if index is not None:
        try:
            ring = load(swift_dir / f"{policy_directory('object', index)}.ring.gz")
        except RingFileError as error:
            raise CommandError(str(error)) from None
        partition = partition_of(digest, 32 - ring.part_power)
        devices = [f"{node.address[0]}:{node.address[1]}/{node.name}" for node in ring.primaries(partition)]
        place |= {"policy_index": index, "partition": partition, "primaries": devices}
        if stored.partition != str(partition):
            problems.append(f"the file belongs in partition {partition}")
    return place, problems


def _grouped_metadata(headers: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Groups the metadata by kind, omitting the headers that describe the file itself."""
    kinds: dict[str, dict[str, str]] = {"system": {}, "transient system": {}, "user": {}, "other": {}}
    prefixes = {
        "x-object-sysmeta-": "system",
        "x-object-transient-sysmeta-": "transient system",
        "x-object-meta-": "user",
    }
    for name, value in headers.items():
        if name not in _OWN:
            prefix = next((each for each in prefixes if name.startswith(each)), "")
            kinds[prefixes.get(prefix, "other")][_readable(name.removeprefix(prefix))] = _readable(value)
    return kinds


def _readable(wsgi_text: str) -> str:
    """Decodes a WSGI header string as UTF-8 for display, replacing invalid bytes."""
    return wsgi_text.encode("latin-1", "replace").decode("utf-8", "replace")


def _as_json(found: ObjectFileInfo) -> dict[str, object]:
    headers = found.metadata.headers
    return {
        "path": str(found.path),
        "name": found.metadata.name,
        **{name.replace("-", "_"): headers[name] for name in _OWN if name in headers},
        "size": found.size,
        "body_md5": found.digest or None,
        "metadata": _grouped_metadata(headers),
        **found.place,
        "problems": list(found.problems),
    }


def _lines(found: ObjectFileInfo) -> list[str]:
    headers = found.metadata.headers
    account, container, obj = found.metadata.name.split("/", 3)[1:]
    lines = [f"{'Path':<15}{found.metadata.name}", f"{'  Account':<15}{account}", f"{'  Container':<15}{container}"]
    lines += [f"{'  Object':<15}{obj}", f"{'Timestamp':<15}{_time(headers.get('x-timestamp', ''))}"]
    lines += [f"{name.title():<15}{headers[name]}" for name in _OWN[:3] if name in headers]
    lines.append(f"{'Bytes on disk':<15}{found.size}")
    if found.digest:
        lines.append(f"{'MD5 of body':<15}{found.digest}")
    for name, value in found.place.items():
        text = " ".join(map(str, value)) if isinstance(value, list) else value
        lines.append(f"{name.replace('_', ' ').capitalize():<15}{text}")
    for kind, items in _grouped_metadata(headers).items():
        lines.append(f"{kind.capitalize()} metadata:")
        lines += [f"  {name}: {value}" for name, value in items.items()] or ["  none"]
    return lines


def _time(text: str) -> str:
    try:
        return f"{Timestamp.parse(text).isoformat} ({text})"
    except InvalidTimestamp:
        return text or "none"


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
