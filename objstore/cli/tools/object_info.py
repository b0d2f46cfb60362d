"""objstore-object-info: shows the metadata of a stored object and verifies its body.

The command reads a .data, .meta or .ts file and prints the name, the timestamps, the metadata by kind and the digest of
the body. If swift.conf and the ring are available, it also checks that the file is in the right place. It does not
change or quarantine anything. Of a fragment archive, it also shows the index and the commit state, and verifies every
fragment.

A packed record is named by the path that it would have as a file. The path of the hash directory names all files and
records of an object, and need not exist either.
"""

import argparse
import hashlib
import json
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.core.hashing import partition_of
from objstore.core.policy import policy_directory
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_ETAG, OBJECT_LENGTH, SCHEME, Fragment
from objstore.object.passes.audit.archive import ArchiveChecker
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime.checksum import EMPTY, crc32c, crc_text
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.storage.engine import CRC_HEADER
from objstore.storage.fragments import fragment_in
from objstore.storage.inspection import packed_records_at, read_file
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import DURABLE, LiveSet, resolve
from objstore.storage.stored_file import COPY_SUFFIX, PackedRecord, StoredFile

_EXAMPLE = """\
example:
  objstore-object-info /srv/node/sdb1/objects/1234/abc/0123…abc/1700000000.00000.data
  objstore-object-info /srv/node/sdb1/objects/1234/abc/0123…abc      every file and packed record of the object
  objstore-object-info /srv/node/sdb1/objects/1234/abc/0123…abc --save-body cat.jpg

objstore-get-nodes prints the path of an object. It also names a packed object, which has no directory.
Exit codes: 0 success; 1 the file is corrupt or misplaced; 78 the file cannot be read.
"""
DEFAULT_SWIFT_DIR = Path("/etc/swift")
_OWN = ("content-length", "content-type", "etag", "x-timestamp")


@dataclass(frozen=True, slots=True)
class ObjectFileInfo:
    """The result of inspecting one object file.

    digest: The MD5 of the body, or "" if the body was not read.
    problems: One sentence per problem. It is empty if all checks passed.
    record: The packed record, if the write is not a file.
    fragment: The fragment, if the body is a fragment archive.
    """

    path: Path
    size: int
    metadata: StoredFile
    digest: str
    problems: tuple[str, ...]
    place: Mapping[str, object]
    record: PackedRecord | None
    fragment: Fragment | None


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-object-info", "Show the metadata of a stored object and verify its body.", _EXAMPLE)
    parser.add_argument(
        "file", type=Path, metavar="FILE", help="an object's hash directory, a file in it, or a quarantined record"
    )
    parser.add_argument("-n", "--no-check-etag", action="store_true", help="do not read the body")
    parser.add_argument(
        "-d",
        "--swift-dir",
        type=Path,
        metavar="DIR",
        help=f"directory with the rings and swift.conf (default: {DEFAULT_SWIFT_DIR}, if it exists)",
    )
    parser.add_argument("--save-body", type=Path, metavar="OUT", help="copy the stored body to this new file")
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    path = arguments.file.absolute()
    try:
        writes = _writes(path)
        live = resolve(_neighbours(next(iter(writes))))
        found = [_inspect(each, record, live, arguments) for each, record in writes.items()]
    except DamagedObject as error:
        raise CommandError(f"{path}: {error.reason}") from None
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror}") from None
    if arguments.json:
        terminal.say(json.dumps(_as_json(found[0]) if path in writes else [*map(_as_json, found)], indent=2))
    else:
        titled = ([] if path in writes else [each.path.name] for each in found)
        terminal.say("\n\n".join("\n".join([*title, *_lines(each)]) for title, each in zip(titled, found, strict=True)))
    if arguments.save_body is not None:
        _save_body(found, arguments.save_body)
    problems = [f"{each.path}: {problem}" for each in found for problem in each.problems]
    for problem in problems:
        terminal.report_problem(problem)
    return FAILED if problems else OK


def _writes(path: Path) -> dict[Path, PackedRecord | None]:
    """Returns the files and records that a path names, the oldest first. Raises DamagedObject or OSError."""
    if presence.is_file(path):
        return {path: None}
    records = {path / record.name: record for record in packed_records_at(path) if not record.name.endswith(DURABLE)}
    if not records and not presence.is_dir(path):
        return {path: next((each for each in packed_records_at(path.parent) if each.name == path.name), None)}
    files = [each for each in path.glob("[!.]*") if presence.is_file(each) and each.suffix != DURABLE]
    if not records and not files:
        raise DamagedObject("the directory holds no object; expected the hash directory of an object")
    return {each: records.get(each) for each in sorted({*files, *records})}


def _neighbours(path: Path) -> set[str]:
    """Returns the names of the files and records beside a write, one of which may commit it. Raises OSError."""
    names = {_stored_name(each) for each in (path, *path.parent.glob("*"))}
    with suppress(DamagedObject):
        names.update(record.name for record in packed_records_at(path.parent))
    return names


def _stored_name(path: Path) -> str:
    return path.name.removesuffix(COPY_SUFFIX)


def _inspect(path: Path, record: PackedRecord | None, live: LiveSet, arguments: argparse.Namespace) -> ObjectFileInfo:
    if path.suffix == DURABLE:
        raise DamagedObject("this is the commit marker of a fragment, which has no content; name its directory instead")
    stored = read_file(path) if record is None else record.content
    alone = resolve([_stored_name(path)])
    fragment = fragment_in(alone if alone.data else live, next(iter(alone.fragments), None))
    archive = None if fragment is None else ArchiveChecker(stored.headers, fragment.index, stored.size)
    digest, crc = ("", None) if arguments.no_check_etag or stored.body is None else _checksums(stored.body(), archive)
    place, misplaced = _place(stored, arguments.swift_dir)
    problems = (*_damage(stored, digest, crc), *([archive.problem] if archive and archive.problem else []), *misplaced)
    return ObjectFileInfo(path, stored.size, stored, digest, problems, place, record, fragment)


def _save_body(found: Sequence[ObjectFileInfo], target: Path) -> None:
    """Copies the newest body. An existing file is never overwritten."""
    body = next((each.metadata.body for each in reversed(found) if each.metadata.body is not None), None)
    if body is None:
        raise CommandError("--save-body: this is a POST or a DELETE, which has no body", code=FAILED)
    try:
        with open(target, "xb") as file:
            file.writelines(body())
    except OSError as error:
        raise CommandError(f"{target}: {error.strerror}", code=FAILED) from None


def _checksums(pieces: Iterable[bytes], archive: ArchiveChecker | None) -> tuple[str, int]:
    """Returns the MD5 and the CRC32C of a body, and passes it through the checker of its archive."""
    digest, crc = hashlib.md5(usedforsecurity=False), EMPTY
    for piece in pieces:
        digest.update(piece)
        crc = crc32c(piece, crc)
        if archive is not None:
            archive.update(piece)
    return digest.hexdigest(), crc


def _damage(stored: StoredFile, digest: str, crc: int | None) -> list[str]:
    """Returns the differences between the file's contents and its metadata."""
    if stored.body is None:
        return []
    problems = []
    stated = stored.headers.get("content-length")
    if stated != str(stored.size):
        problems.append(f"the file has {stored.size} bytes, but its Content-Length is {stated}")
    etag = stored.headers.get("etag", "").strip('"')
    if crc is not None and not etag and FRAGMENT_INDEX in stored.headers:
        if crc_text(crc) != (expected := stored.headers.get(CRC_HEADER)):
            problems.append(f"the CRC32C of the body is {crc_text(crc)}, but its metadata says {expected}")
    elif digest and digest != etag:
        problems.append(f"the MD5 of the body is {digest}, but the ETag is {etag}")
    return problems


def _place(stored: StoredFile, swift_dir: Path | None) -> tuple[dict[str, object], list[str]]:
    """Returns where the file belongs, and the problems with its actual location. Both are empty without swift.conf."""
    if swift_dir is None and not presence.is_reachable(DEFAULT_SWIFT_DIR / "swift.conf"):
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
    headers, fragment = found.metadata.headers, found.fragment
    return {
        "path": str(found.path),
        "name": found.metadata.name,
        **{name.replace("-", "_"): headers[name] for name in _OWN if name in headers},
        "size": found.size,
        "body_md5": found.digest or None,
        "metadata": _grouped_metadata(headers),
        **({} if fragment is None else {"fragment_index": fragment.index, "committed": fragment.is_committed}),
        **found.place,
        **({} if found.record is None else {"volume": str(found.record.volume), "offset": found.record.offset}),
        "problems": list(found.problems),
    }


def _lines(found: ObjectFileInfo) -> list[str]:
    headers = found.metadata.headers
    account, container, obj = found.metadata.name.split("/", 3)[1:]
    lines = [f"{'Path':<15}{found.metadata.name}", f"{'  Account':<15}{account}", f"{'  Container':<15}{container}"]
    lines += [f"{'  Object':<15}{obj}", f"{'Timestamp':<15}{_time(headers.get('x-timestamp', ''))}"]
    lines += [f"{name.title():<15}{headers[name]}" for name in _OWN[:3] if name in headers]
    lines.append(f"{'Bytes on disk':<15}{found.size}")
    if found.fragment is not None:
        state = "committed" if found.fragment.is_committed else "prepared"
        lines.append(
            f"{'Fragment':<15}index {found.fragment.index} of {headers.get(SCHEME, 'an unknown scheme')}, {state}"
        )
        lines.append(f"{'Whole object':<15}{headers.get(OBJECT_LENGTH)} bytes, ETag {headers.get(OBJECT_ETAG)}")
    if found.record is not None:
        lines.append(f"{'Packed in':<15}{found.record.volume} at offset {found.record.offset}")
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
