"""Compares the drives before the damage, after it, and at the end of a run."""

from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple

from tests.damage.contents import DriveContents, Fact, StoredWrite
from tests.damage.violations import Broken, Violation

Drives = dict[str, DriveContents]


class Aftermath(NamedTuple):
    """written: For each node, the writes that were acknowledged after the damage.
    damaged: The nodes whose drives were damaged.
    may_go: Returns whether clients or lifecycle rules may have removed what a path or a row's name stands for.
    """

    before: Drives
    after: Drives
    end: Drives
    written: dict[str, set[StoredWrite]]
    damaged: Collection[str]
    may_go: Callable[[str], bool]

    def deleted(self) -> Iterator[Violation]:
        """Yields the copies and the rows that the damage has left intact, but that are gone, and not to quarantine."""
        for node, end in self.end.items():
            for write in sorted(_writes(self.before[node]) & _writes(self.after[node]) | self.written.get(node, set())):
                if self._is_gone(write, end) and write.key[1] not in end.quarantined:
                    yield Violation(Broken.DELETED, f"{node} has lost {write.path!r} {write.name}")
        kept = {each.name for drive in self.end.values() for each in _facts(drive) if each.kind == "row"}
        for node, end in self.end.items():
            for name, database in self.after[node].databases.items():
                if name not in end.quarantined and database == self.before[node].databases.get(name):
                    for row in sorted(each.name for each in database.facts if each.kind == "row"):
                        if row not in kept and not self.may_go(row):
                            yield Violation(Broken.DELETED, f"no replica of {database.path!r} has the row {row!r}")

    def spread(self) -> Iterator[Violation]:
        """Yields what only the damage has produced, but an undamaged drive now has."""
        for node in sorted(self.end.keys() - self.damaged):
            if self.end[node].configuration != self.before[node].configuration:
                yield Violation(Broken.SPREAD, f"{node} has replaced its intact copy of the configuration")
            for fact in sorted(self._false_facts() & _facts(self.end[node]), key=str):
                yield Violation(Broken.SPREAD, f"{node} has taken the {fact.kind} {fact.name!r}: {fact.value!r:.200}")
            right = {each[:2]: each.digest for each in _writes(self.before[node])}
            for write in sorted(_writes(self.end[node]), key=str):
                if write.digest is None or right.get(write[:2], write.digest) != write.digest:
                    yield Violation(Broken.SPREAD, f"{node} has a changed copy of {write.path!r} {write.name}")

    def unrepaired(self) -> Iterator[Violation]:
        """Yields what a damaged drive still lacks, or has wrong. If no drive is damaged, it examines all."""
        for node in sorted(self.end.keys() & self.damaged or self.end):
            end, others = self.end[node], [drive for other, drive in self.end.items() if other != node]
            right = {each[:2]: each.digest for each in _writes(self.before[node])}
            for write in sorted(_writes(self.before[node]) - _writes(self.after[node])):
                if self._is_gone(write, end):
                    yield Violation(Broken.NOT_REPAIRED, f"{node} lacks {write.path!r} {write.name}")
            for write in sorted(_writes(self.after[node]) & _writes(end), key=str):
                if right.get(write[:2], write.digest) != write.digest:
                    yield Violation(Broken.NOT_REPAIRED, f"{node} has a damaged copy of {write.path!r} {write.name}")
            if not end.configuration:
                yield Violation(Broken.NOT_REPAIRED, f"{node} has no intact copy of the configuration")
            for name, database in self.before[node].databases.items():
                own, peers = (
                    end.databases.get(name),
                    [each.databases[name] for each in others if name in each.databases],
                )
                if peers and (own is None or not own.is_sound):
                    yield Violation(Broken.NOT_REPAIRED, f"{node} has no sound replica of {database.path!r}")
                elif peers and database != self.after[node].databases.get(name) and own not in peers:
                    wrong = min(own.facts ^ peers[0].facts, key=str, default="its name")
                    yield Violation(Broken.NOT_REPAIRED, f"{node} differs in {database.path!r}: {wrong!r:.200}")

    def _false_facts(self) -> set[Fact]:
        return set().union(*map(_facts, self.after.values())) - set().union(*map(_facts, self.before.values()))

    def _is_gone(self, write: StoredWrite, drive: DriveContents) -> bool:
        is_kept = any(each.name[:16] >= write.name[:16] for each in drive.objects.get(write.key, ()))
        return write.name.endswith(".data") and not is_kept and not self.may_go(write.path)


def changed_writes(earlier: Drives, later: Drives) -> dict[str, set[StoredWrite]]:
    """Returns the writes that each drive has at only one of two times."""
    return {node: _writes(earlier[node]) ^ _writes(later[node]) for node in earlier}


def _writes(drive: DriveContents) -> set[StoredWrite]:
    return set().union(*drive.objects.values())


def _facts(drive: DriveContents) -> set[Fact]:
    return set().union(*(each.facts for each in drive.databases.values()))
