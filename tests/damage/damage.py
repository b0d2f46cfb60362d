"""Chooses the damage of a seed, and inflicts it. The file keeps its modification time, as with a failing drive."""

import os
import random
import re
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from tests.damage.catalogue import KINDS, FileKind, files_of, kind_of, node_of
from tests.damage.read_errors import make_unreadable
from tests.damage.structures import Region

_BLOCK_BYTES = (512, 4096)
WHOLE_FILE = Region("whole file", "", 0, 0)


class Harm(StrEnum):
    BIT = "flipped bit"
    ZEROS = "zeroed block"
    MISPLACED = "misplaced block"
    TRUNCATION = "truncation"
    READ_ERROR = "read error"
    MISSING = "missing file"
    OLDER = "older copy"
    ATTRIBUTES = "lost attributes"


_WEIGHTS = {Harm.BIT: 9, Harm.ZEROS: 2, Harm.MISPLACED: 2, Harm.TRUNCATION: 2, Harm.READ_ERROR: 2}
_WEIGHTS |= {Harm.MISSING: 1, Harm.OLDER: 2, Harm.ATTRIBUTES: 1}
_OF_FILES = (Harm.MISSING, Harm.OLDER, Harm.ATTRIBUTES)


class Damage(NamedTuple):
    """The same harm to one structure on one or more drives.

    places: The path of each file, and the region in it.
    position: Where in the region it happens, from 0 to 1.
    """

    kind: FileKind
    harm: Harm
    places: list[tuple[str, Region]]
    position: float = 0.0
    bit: int = 0
    block_bytes: int = 512

    @property
    def structure(self) -> str:
        return f"{self.kind.name}: {self.places[0][1].structure}"

    @property
    def nodes(self) -> set[str]:
        return {node_of(path) for path, _ in self.places}

    @property
    def is_inside_one_write(self) -> bool:
        """Whether only the metadata or the body of one write is damaged."""
        return self.harm is Harm.BIT and not self.structure.endswith(("header", "other record"))

    @property
    def is_local(self) -> bool:
        """Whether at most one block is damaged."""
        return self.harm not in (Harm.TRUNCATION, *_OF_FILES)

    def __str__(self) -> str:
        path, region = self.places[0]
        subject = f" {region.subject!r}" if region.subject else ""
        nodes = ", ".join(sorted(self.nodes))
        return f"{self.harm} in {self.structure}{subject} ({path}){f' on {nodes}' * (len(self.places) > 1)}"


class Candidates:
    """The files of a directory. earlier: An older copy of the directory."""

    def __init__(self, root: Path, earlier: Path) -> None:
        self._root, self._earlier = root, earlier
        self._files: dict[FileKind, list[str]] = {}
        for path in files_of(root):
            assert (kind := kind_of(path)) is not None, f"tests/damage/catalogue.py lacks the kind of {path}"
            self._files.setdefault(kind, []).append(path)

    def choose(
        self, chance: random.Random, drive_count: int, names: dict[str, str], only: str = "", wanted: Harm | None = None
    ) -> Damage:
        """Chooses a kind of file, a harm, a structure and one of its instances, in this order.

        drive_count: The most drives to damage.
        names: The path of each database by its hash. Those of clients are chosen more often than the system's.
        only: A regular expression that the name of the kind must match.
        wanted: The harm for every kind of file that it can affect.
        """
        kinds = [kind for kind in KINDS if kind.weight and kind in self._files and re.search(only, kind.name)]
        (kind,) = chance.choices(kinds, [each.weight for each in kinds])
        node = chance.choice(sorted({node_of(path) for path in self._files[kind]}))
        paths = [path for path in self._files[kind] if node_of(path) == node]
        harm = wanted
        places = [(path, region) for path in paths for region in self._regions(kind, path, harm)] if harm else []
        while not places:
            (harm,) = chance.choices(list(_WEIGHTS), list(_WEIGHTS.values()))
            places = [(path, region) for path in paths for region in self._regions(kind, path, harm)]
        structure = chance.choice(sorted({region.structure for _, region in places}))
        places = [each for each in places if each[1].structure == structure]
        weights = [1 if names.get(Path(path).parent.name, "").startswith(".") else 8 for path, _ in places]
        (first,) = chance.choices(places, weights)
        others = self.replicas_of(kind, harm, *first)
        chosen = [first, *chance.sample(others, min(len(others), drive_count - 1))]
        position, bit, size = chance.random(), chance.randrange(8), chance.choice(_BLOCK_BYTES)
        # The kernel fails the read of a whole page, even if only one of its sectors is bad.
        return Damage(kind, harm, chosen, position, bit, max(_BLOCK_BYTES) if harm is Harm.READ_ERROR else size)

    def find(self, kind_name: str, harm: Harm, structure: str, subject: str, directory: str = "") -> Damage:
        """Returns damage to the last region whose subject matches a regular expression, on every drive.

        directory: The name of the file's directory, if it matters.
        """
        (kind,) = (each for each in KINDS if each.name == kind_name)
        paths = [each for each in self._files[kind] if directory in ("", Path(each).parent.name)]
        places = [
            (path, each)
            for path in paths
            if node_of(path) == node_of(paths[0])
            for each in self._regions(kind, path, harm)
        ]
        *_, last = (each for each in places if each[1].structure == structure and re.search(subject, each[1].subject))
        return Damage(kind, harm, [last, *self.replicas_of(kind, harm, *last)])

    def replicas_of(self, kind: FileKind, harm: Harm, path: str, region: Region) -> list[tuple[str, Region]]:
        """Returns the place of the same structure on each other drive that has it."""
        found = {}
        for other in self._files[kind]:
            if node_of(other) != node_of(path) and _shared_part(other) == _shared_part(path):
                for each in self._regions(kind, other, harm):
                    if (each.structure, each.subject) == (region.structure, region.subject):
                        found.setdefault(node_of(other), (other, each))
        return list(found.values())

    def _regions(self, kind: FileKind, path: str, harm: Harm) -> list[Region]:
        file, older = self._root / path, self._earlier / path
        if harm not in _OF_FILES:
            return [each for each in kind.parser(file) if harm is Harm.BIT or not each.attribute]
        if harm is Harm.OLDER:
            return [WHOLE_FILE] * (older.exists() and older.read_bytes() != file.read_bytes())
        return [WHOLE_FILE] * (harm is Harm.MISSING or bool(os.listxattr(file)))

    def inflict(self, damage: Damage) -> None:
        for path, region in damage.places:
            file = self._root / path
            status = file.stat()
            self._inflict(damage, file, region)
            if damage.harm is not Harm.MISSING:
                os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))

    def _inflict(self, damage: Damage, file: Path, region: Region) -> None:
        data = bytearray(os.getxattr(file, region.attribute) if region.attribute else file.read_bytes())
        at, size = region.start + int(damage.position * (region.end - region.start)), damage.block_bytes
        block = slice(at - at % size, min(at - at % size + size, len(data)))
        match damage.harm:
            case Harm.BIT:
                data[at] ^= 1 << damage.bit
            case Harm.ZEROS:
                data[block] = bytes(len(data[block]))
            case Harm.MISPLACED:
                data[block] = self._other_block(data, block, damage).ljust(size, b"\0")[: len(data[block])]
            case Harm.TRUNCATION:
                del data[at:]
            case Harm.OLDER:
                data[:] = (self._earlier / file.relative_to(self._root)).read_bytes()
            case Harm.READ_ERROR:
                return make_unreadable(file, block.start, size)
            case Harm.MISSING:
                return file.unlink()
            case Harm.ATTRIBUTES:
                for name in os.listxattr(file):
                    os.removexattr(file, name)
                return None
        if region.attribute:
            return os.setxattr(file, region.attribute, data)
        with file.open("r+b") as opened:
            opened.write(data)
            opened.truncate()
        return None

    def _other_block(self, data: bytearray, block: slice, damage: Damage) -> bytes:
        """Returns another block of the file, or else the first one of the cluster's settings."""
        size = damage.block_bytes
        starts = [at for at in range(0, len(data), size) if at != block.start and any(data[at : at + size])]
        if not starts:
            return (self._root / "etc/swift.conf").read_bytes()[size // 2 :]
        start = random.Random(damage.position).choice(starts)
        return bytes(data[start : start + size])


def _shared_part(path: str) -> str:
    """Returns the part of a path that is the same on all drives: a log's files have random names."""
    return re.sub(r"^(nodes|cache)/[^/]+/|(?<=packed/)[0-9a-f]{8}-\w+|(?<=index-)\w+|#\d+", "", path)
