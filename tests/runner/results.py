"""The records of the parts of a run: one file for each part, to which every attempt appends lines of JSON.

An attempt begins with {"commit": …, "date": …}. The lines of tests/support/records.py follow, and {"exit_code": …}
ends it. An interrupted attempt lacks that line, but the tests that it has passed still count.
"""

import hashlib
import json
import subprocess
import sys
from dataclasses import dataclass, field
from datetime import date

from tests.runner.parts import ROOT
from tests.support.records import append

NO_COMMIT = "unknown"
DEFAULT = ROOT / ".test-results" / "default"
COMPLETE = ROOT / ".test-results" / "all"


def commit(root=ROOT):
    """Returns the checkout's commit. With uncommitted changes, "+" and a digest of them follow."""
    try:
        head = _git(root, "rev-parse", "HEAD").decode().strip()
        new_files = filter(None, _git(root, "ls-files", "-z", "--others", "--exclude-standard").decode().split("\0"))
        changes = _git(root, "diff", "--binary", "HEAD")
        changes += b"".join(name.encode() + (root / name).read_bytes() for name in new_files)
    except OSError, subprocess.CalledProcessError:
        return NO_COMMIT
    return f"{head}+{hashlib.sha256(changes).hexdigest()[:8]}" if changes else head


def commits_since(first, root=ROOT):
    """Returns the commit `first` and its descendants up to the checkout's. Raises ValueError if it is no ancestor."""
    try:
        first = _git(root, "rev-parse", "--verify", "--end-of-options", f"{first}^{{commit}}").decode().strip()
        _git(root, "merge-base", "--is-ancestor", first, "HEAD")
        return {first, *_git(root, "rev-list", "--ancestry-path", f"{first}..HEAD").decode().split()}
    except OSError, subprocess.CalledProcessError:
        raise ValueError(f"{first} is neither the checkout's commit nor one of its ancestors") from None


def in_order(commits, root=ROOT):
    """Returns some of the checkout's commits as a list, the oldest first."""
    history = _git(root, "rev-list", "--reverse", "--topo-order", "HEAD").decode().split()
    return [commit for commit in history if commit in commits]


def _git(root, *words):
    return subprocess.run(["git", "-c", "safe.directory=*", *words], cwd=root, capture_output=True, check=True).stdout


@dataclass
class Attempt:
    commit: str
    date: str
    python: str
    tests: list[dict] = field(default_factory=list)
    exit_code: int | None = None


class PartRecord:
    """The attempts of one part that were made on the given commits."""

    def __init__(self, folder, part, commits):
        self.part = part
        self.path = folder / f"{part.name}.jsonl"
        self.attempts = [each for each in _read(self.path) if each.commit in commits]

    @property
    def has_passed(self):
        return bool(self.attempts) and self.attempts[-1].exit_code == 0

    def latest(self):
        """Returns the latest record of each test, by its name.

        Every attempt repeats the failed tests. If the part has passed without one, that test no longer exists.
        """
        found = {test["test"]: test for attempt in self.attempts for test in attempt.tests}
        return {name: test for name, test in found.items() if not (self.has_passed and test["outcome"] == "failed")}

    def passed(self):
        return sorted(name for name, test in self.latest().items() if test["outcome"] == "passed")

    def unstable(self):
        """Returns the tests that have both failed and passed on one commit."""
        seen = {(each.commit, test["test"], test["outcome"]) for each in self.attempts for test in each.tests}
        return sorted({name for at, name, outcome in seen if outcome == "failed" and (at, name, "passed") in seen})

    def begin(self):
        """Starts an attempt. The checkout may have changed since the run began, so its commit is read again."""
        if self.path.exists() and not self.path.read_bytes().endswith(b"\n"):
            with self.path.open("a") as file:
                file.write("\n")  # A power cut has left half a line.
        python = "{}.{}".format(*sys.version_info)
        append(self.path, {"commit": commit(), "date": date.today().isoformat(), "python": python})

    def end(self, exit_code):
        append(self.path, {"exit_code": exit_code})


def _read(path):
    attempts = []
    for line in path.read_text().splitlines() if path.exists() else ():
        try:
            record = json.loads(line)
        except ValueError:
            continue
        if "commit" in record:
            attempts.append(Attempt(**record))
        elif "test" in record:
            attempts[-1].tests.append(record)
        else:
            attempts[-1].exit_code = record["exit_code"]
    return attempts
