"""The file conversion.recon in a node's recon cache, in which the converter (node/converter.py) keeps its progress.

    {"pid": 4711, "drives": [{"drive": "d1", "policy": 0, "target": "packed", "moved": 5120, "passes": 0, …}]}

A converter resumes from the file. If the file is lost, the conversion begins with the first partition again.
"""

from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from objstore.cluster.strict_json import BadFields, Fields
from objstore.daemon import recon
from objstore.storage.drive_conversion import ConversionProgress

ROLE = "converter"
"""The role of the converter's process."""
ROWS_MAX = 1 << 16
_KIND = "conversion"
_PROBLEM_MAX = 400


@dataclass(frozen=True, slots=True)
class DriveReport:
    """The conversion of one policy on one drive to the engine `target`."""

    node: str
    drive: str
    policy: int
    target: str
    progress: ConversionProgress

    def to_json(self) -> dict[str, Any]:
        problem = "".join(each if each.isprintable() else "?" for each in self.progress.problem[:_PROBLEM_MAX])
        place = {"node": self.node, "drive": self.drive, "policy": self.policy, "target": self.target}
        return {**place, **asdict(self.progress), "problem": problem}

    @classmethod
    def parse(cls, fields: Fields) -> DriveReport:
        """Raises BadFields."""
        moved, passes, visited, partitions, next_partition = map(
            fields.number, ("moved", "passes", "visited", "partitions", "next_partition")
        )
        progress = ConversionProgress(
            moved, passes, visited, partitions, next_partition, fields.truth("is_finished"), fields.text("problem")
        )
        return cls(fields.text("node"), fields.text("drive"), fields.number("policy"), fields.text("target"), progress)


def read_report(cache: Path) -> tuple[int, list[DriveReport]]:
    """Returns the pid of the converter that wrote the file and its drives, or (0, []) without a usable file."""
    try:
        fields = Fields(recon.read(recon.recon_file(cache, _KIND)), _KIND)
        return fields.number("pid"), [DriveReport.parse(each) for each in fields.objects("drives", ROWS_MAX)]
    except OSError, BadFields:
        return 0, []


def write_report(cache: Path, pid: int, drives: Iterable[DriveReport]) -> None:
    """Raises OSError."""
    recon.merge(recon.recon_file(cache, _KIND), {"pid": pid, "drives": [each.to_json() for each in drives]})


def remove_report(cache: Path) -> None:
    """Raises OSError."""
    recon.recon_file(cache, _KIND).unlink(missing_ok=True)
