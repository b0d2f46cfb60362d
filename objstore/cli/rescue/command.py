"""objstore rescue FOLDER --drives PATH ...: copies the objects on drives into a folder."""

import argparse
import json
import os
import sqlite3
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import TextIO

from objstore.cli.drive_lists import DriveList
from objstore.cli.rescue.bodies import ObjectBodies
from objstore.cli.rescue.catalog import FoundObject, NotRescued, RescueCatalog
from objstore.cli.rescue.folder import WORK, RescueFolder
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.core.errors import LockTimeout
from objstore.core.names import RESERVED, SYSTEM_ACCOUNT, VERSIONS_PREFIX
from objstore.core.sizes import describe_size
from objstore.core.version_names import is_deleted, parse_version_name
from objstore.ring.identity.drive_label import read_labels
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs
from objstore.storage.salvage import UnreadablePart

EXAMPLE = """\
example:
  objstore rescue /mnt/spare/objects --drives /mnt/a /mnt/b /mnt/c
  objstore rescue /mnt/spare/objects --drives /mnt/a /mnt/b --bucket photos --versions

The command needs no secret and no DIR, and only reads the drives. Stop their cluster first, and name all drives that
you have, of all nodes. Each object becomes FOLDER/ACCOUNT/BUCKET/KEY. Run the command again to continue.
Exit codes: 0 all objects on these drives were copied; 1 some were not, as FOLDER/.rescue/report.jsonl lists.
"""
_VERSIONS, _CURRENT = ".versions", "current"
_COPIED = "copied"
_PROGRESS_S = 10.0
_PROBLEMS_SHOWN = 20
_NS_PER_TICK = 10_000
_now_s = time.time


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("folder", metavar="FOLDER", type=Path, help="an empty folder, or that of an earlier run")
    parser.add_argument(
        "--drives", metavar="PATH", action=DriveList, nargs="+", required=True, help="the drives to read"
    )
    parser.add_argument("--bucket", action="append", default=[], help="copy only this bucket (may be repeated)")
    parser.add_argument("--versions", action="store_true", help=f"also copy older versions, to FOLDER/{_VERSIONS}")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    root = Path(os.path.realpath(arguments.folder.expanduser()))
    try:
        drives = _drives(arguments.drives, root)
        if presence.exists(root) and not presence.is_dir(root / WORK) and set(os.listdir(root)) - {"lost+found"}:
            raise CommandError(f"{root}: has other files; name an empty folder", code=USAGE)
        root.mkdir(mode=0o700, parents=True, exist_ok=True)
        (root / WORK).mkdir(exist_ok=True)
        with ExitStack() as stack:
            stack.enter_context(Fs().lock_directory(str(root / WORK), 0.0))
            stack.callback((root / WORK / "catalog.db").unlink, missing_ok=True)
            catalog = stack.enter_context(closing(RescueCatalog.create(root / WORK / "catalog.db")))
            report = stack.enter_context(open(root / WORK / "report.jsonl", "w", encoding="ascii"))
            rescue = _Rescue(catalog, RescueFolder(root, catalog), report, terminal)
            rescue.scan(drives)
            rescue.copy_all(arguments.bucket, has_versions=arguments.versions)
    except LockTimeout:
        raise CommandError(f"{root}: another rescue is writing to this folder", code=FAILED) from None
    except (OSError, sqlite3.Error) as error:
        raise CommandError(
            f"{root}: {error}; correct that, and run the command again to continue", code=FAILED
        ) from None
    return rescue.summarize(root, arguments.bucket)


def _drives(paths: Sequence[Path], root: Path) -> list[Path]:
    """Returns the directory with the data of each drive. Raises CommandError."""
    clusters: dict[Path, str] = {}
    for given in paths:
        path = Path(os.path.realpath(given.expanduser()))
        data = path / LINKED_DATA if presence.is_usable_dir(path / LINKED_DATA) else path
        if root.is_relative_to(path):
            raise CommandError(f"{root}: is on the drive {given}; name a folder elsewhere", code=USAGE)
        try:
            labels, names = read_labels(data), os.listdir(data)
        except OSError as error:
            raise CommandError(f"{given}: cannot be read ({error.strerror}); leave it out", code=USAGE) from None
        if not labels and not any(name.partition("-")[0] == "objects" for name in names):
            raise CommandError(f"{given}: has no objects and no label; mount the drive, or leave it out", code=USAGE)
        clusters[data] = next((label.cluster for label in labels.values()), "")
    if len(set(clusters.values()) - {""}) > 1:
        listed = ", ".join(f"{data} of {cluster}" for data, cluster in clusters.items() if cluster)
        raise CommandError(f"the drives belong to different clusters ({listed}); rescue each on its own", code=USAGE)
    return list(clusters)


class _Rescue:
    """One run."""

    def __init__(self, catalog: RescueCatalog, folder: RescueFolder, report: TextIO, terminal: Terminal) -> None:
        self._catalog = catalog
        self._bodies = ObjectBodies(catalog)
        self._folder = folder
        self._report = report
        self._terminal = terminal
        self._counts: Counter[str] = Counter()
        self._seen: set[str] = set()
        self._said_s = time.monotonic()

    def scan(self, drives: Sequence[Path]) -> None:
        for number, drive in enumerate(drives):
            self._terminal.say(f"reading {drive}")
            for part in self._catalog.add_drive(number, drive):
                self._unreadable(part)
        for part in self._catalog.find_names():
            self._unreadable(part)

    def copy_all(self, buckets: Sequence[str], *, has_versions: bool) -> None:
        """Copies the current objects first, which marks the versions that are current."""
        for path, account, bucket, key in self._selected(self._catalog.keys(), buckets):
            if not key.startswith(RESERVED):
                self._copy(path, [account, bucket, *key.split("/")], {"object": path[1:]})
        for path, account, bucket, name in self._selected(self._catalog.paths() if has_versions else (), buckets):
            if self._catalog.is_marked(_CURRENT, path):
                continue
            if version := parse_version_name(name) if name.startswith(RESERVED) else self._catalog.entry_version(path):
                parts = [_VERSIONS, account, bucket, *version[0].split("/"), version[1]]
                subject = {"object": f"{account}/{bucket}/{version[0]}", "version": version[1]}
                # An interrupted conversion leaves some versions in both formats.
                if not self._catalog.is_marked(_COPIED, file := "/".join(parts)) and self._copy(path, parts, subject):
                    self._catalog.mark(_COPIED, file)

    def _selected(self, paths: Iterable[str], buckets: Sequence[str]) -> Iterator[tuple[str, str, str, str]]:
        """Yields the path, the account, the bucket and the stored name of each object or version in these buckets."""
        for path in paths:
            account, container, name = [*path.removeprefix("/").split("/", 2), "", ""][:3]
            bucket = container.removeprefix(VERSIONS_PREFIX)
            is_hidden = account.startswith(SYSTEM_ACCOUNT) or bucket.startswith(RESERVED)
            if not is_hidden and (not buckets or bucket in buckets):
                self._seen |= {bucket} & set(buckets)
                yield path, account, bucket, name

    def summarize(self, root: Path, buckets: Sequence[str]) -> int:
        counts, say = self._counts, self._terminal.say
        self._terminal.note(**{kind: counts[kind] for kind in ("copied", "bytes", "kept", "skipped", "unreadable")})
        say(f"{self._progress()} to {root}" + (f"; {counts['kept']} were there already" if counts["kept"] else ""))
        texts = {
            "renamed": "objects whose names cannot be files, and which are in .renamed",
            "skipped": "objects that were not copied",
            "unreadable": "unreadable parts of drives, which may hide objects",
        }
        for kind, text in texts.items():
            if counts[kind]:
                say(f"{text}: {counts[kind]}; see {root / WORK / 'report.jsonl'}")
        unknown = [bucket for bucket in buckets if bucket not in self._seen]
        for bucket in unknown:
            self._terminal.report_problem(f"the drives have no object of the bucket {bucket}")
        return FAILED if counts["skipped"] or counts["unreadable"] or unknown else OK

    def _copy(self, path: str, parts: Sequence[str], subject: dict[str, str]) -> bool:
        """Returns whether the folder has a file for the object or version."""
        try:
            is_version = "version" in subject
            found = self._catalog.get(path) if is_version else self._catalog.current(path)
            if found is None or _is_marker(found) or (not is_version and _has_expired(found)):
                return False
            found = self._bodies.followed(found)
            self._catalog.mark(_CURRENT, found.path)
            size = self._bodies.size(found)
            if not size and not parts[-1] and self._folder.make_directory(parts[:-1]):
                return False
            is_folder_too = not is_version and self._catalog.has_objects(f"{path}/")
            fill = partial(self._bodies.copy, found, range(size))
            file = self._folder.put(
                parts, size, found.timestamp.ticks * _NS_PER_TICK, fill, is_folder_too=is_folder_too
            )
        except NotRescued as error:
            self._note(
                "skipped", {**subject, "reason": str(error)}, f"{' '.join(map(repr, subject.values()))}: {error}"
            )
            return False
        self._counts.update({"copied": 1, "bytes": size} if file.is_new else {"kept": 1})
        if file.is_renamed:
            self._note("renamed", {**subject, "file": file.path})
        if time.monotonic() - self._said_s >= _PROGRESS_S:
            self._said_s = time.monotonic()
            self._terminal.say(f"{self._progress()} so far")
        return True

    def _progress(self) -> str:
        count = self._counts["copied"]
        return f"copied {count} object{'' if count == 1 else 's'} ({describe_size(self._counts['bytes'])})"

    def _unreadable(self, part: UnreadablePart) -> None:
        self._note("unreadable", part._asdict(), f"{part.where}: {part.reason}")

    def _note(self, kind: str, fields: dict[str, str], problem: str = "") -> None:
        self._counts[kind] += 1
        self._report.write(json.dumps({"result": kind, **fields}) + "\n")
        if problem and self._counts[kind] <= _PROBLEMS_SHOWN:
            self._terminal.report_problem(f"{kind}: {problem}")


def _is_marker(found: FoundObject) -> bool:
    return is_deleted(found.headers.get("content-type", ""))


def _has_expired(found: FoundObject) -> bool:
    delete_at = found.headers.get("x-delete-at", "")
    return delete_at.isascii() and delete_at.isdecimal() and int(delete_at) <= _now_s()
