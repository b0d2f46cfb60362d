"""The runner behind bin/runtests: its parts, its records, how it resumes, and the page of evidence."""

import json
import os
import signal
import subprocess
import sys
from collections import Counter

import pytest

from tests.runner import evidence, parts, results
from tests.runner.parts import ROOT, Part
from tests.support.cluster import until

RUN = """
import sys
from pathlib import Path
from tests.runner import __main__ as runner, parts, results
folder = Path(sys.argv[1])
results.commit = lambda: (folder / "commit").read_text()
part = parts.Part("sample", (str(folder / "test_sample.py"), "-p", "tests.support.records"))
sys.exit(runner.run([part], folder / "results", runner.parser().parse_args(sys.argv[2:])))
"""
SAMPLE = """
import subprocess, sys, time
from pathlib import Path
import pytest
from tests.support import records
HERE = Path(__file__).parent

@pytest.fixture(autouse=True)
def log(request):
    with open(HERE / "ran", "a") as file:
        print(request.node.name, file=file)

def test_first():
    records.count("seeds", 2)
    records.count("seeds")
    records.note("program", "rclone 1.60")
    subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.2: pass"])

def test_second():
    assert not (HERE / "fail").exists()
    while (HERE / "hang").exists():
        time.sleep(0.01)
"""


class Sample:
    """Runs of one part with two tests. The second fails or hangs while a file of that name exists."""

    def __init__(self, folder):
        self.folder = folder
        (folder / "test_sample.py").write_text(SAMPLE)
        (folder / "commit").write_text("a")
        (folder / "ran").touch()

    def start(self):
        (self.folder / "ran").write_text("")
        environ = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        return subprocess.Popen([sys.executable, "-c", RUN, self.folder, "--all"], cwd=ROOT, env=environ)

    def run(self):
        """Returns the exit code and the tests that ran."""
        return self.start().wait(), self.ran()

    def ran(self):
        return (self.folder / "ran").read_text().split()

    def record(self, commits="a"):
        return results.PartRecord(self.folder / "results", Part("sample", ()), set(commits))


def test_a_run_resumes_after_an_interruption_and_a_failure_but_not_on_another_commit(tmp_path):
    sample = Sample(tmp_path)
    (tmp_path / "hang").touch()
    run = sample.start()
    until(lambda: "test_second" in sample.ran(), "the second test has begun")
    run.send_signal(signal.SIGTERM)
    assert run.wait() == 130 and not sample.record().has_passed
    (first,) = sample.record().latest().values()
    assert first["counts"] == {"seeds": 3} and first["notes"] == {"program": ["rclone 1.60"]}
    assert first["cpu_s"] >= 0.15, "the CPU time of a child counts"

    (tmp_path / "hang").rename(tmp_path / "fail")
    assert sample.run() == (1, ["test_second"])
    (tmp_path / "fail").unlink()
    with sample.record().path.open("a") as file:
        file.write('{"test": "half a li')
    assert sample.run() == (0, ["test_second"])
    assert sample.run() == (0, [])
    assert [name.rpartition("::")[2] for name in sample.record().unstable()] == ["test_second"]

    (tmp_path / "commit").write_text("b")
    assert sample.run() == (0, ["test_first", "test_second"])
    assert [attempt.commit for attempt in sample.record("ab").attempts] == ["a", "a", "a", "b"]


@pytest.mark.parametrize("chosen", [parts.default_parts, parts.all_parts])
def test_every_file_of_tests_belongs_to_exactly_one_part(chosen):
    def files(word):
        path = ROOT / word
        return {path} if path.is_file() else set(path.rglob("test_*.py"))

    found = Counter()
    for part in (part for part in chosen() if part.name not in parts.VARIANTS):
        named = {file for word in part.arguments if word.startswith("tests/") for file in files(word)}
        ignored = [word.removeprefix("--ignore=") for word in part.arguments if word.startswith("--ignore=")]
        found.update(named.difference(*map(files, ignored)))
    assert found == Counter(files("tests"))
    assert len({part.name for part in chosen()}) == len(chosen())


def test_uncommitted_changes_are_not_the_commit(tmp_path):
    def commit(text):
        (tmp_path / "file").write_text(text)
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        for words in (["init"], ["add", "."], ["commit", "-m", text]):
            subprocess.run(["git", *identity, *words], cwd=tmp_path, check=True, capture_output=True)
        return results.commit(tmp_path)

    _, second, third = map(commit, "123")
    assert results.commits_since(second[:8], tmp_path) == {second, third}
    with pytest.raises(ValueError, match="neither"):
        results.commits_since("--all", tmp_path)
    states = {third}
    for name, text in (("file", "4"), ("file", "5"), ("new", "1"), ("new", "2")):
        (tmp_path / name).write_text(text)
        states.add(results.commit(tmp_path))
    assert len(states) == 5


def test_the_evidence_counts_only_what_passed_and_names_the_rest(tmp_path):
    def test(name, outcome="passed", **more):
        return {"test": f"tests/sim/{name}", "outcome": outcome, "long": True, "cpu_s": 1, **more}

    def begin(commit="c" * 40):
        return {"commit": commit, "date": "2027-01-01", "python": "3.11"}

    def record(name, *lines, commit="c" * 40):
        lines = [begin(commit), *lines]
        (tmp_path / f"{name}.jsonl").write_text("\n".join(map(json.dumps, lines)))
        return results.PartRecord(tmp_path, Part(name, ()), {"c" * 40, "d" * 40})

    good = test("a", counts={"seeds": 7}, notes={"program": ["rclone 1.60"]})
    bad = test("b" * 120, "failed", counts={"seeds": 100}, notes={"upgrade": ["from 0.4"]})
    complete = [
        record("whole", good, test("c", "skipped", reason="needs `root`\n|"), {"exit_code": 0}),
        record("earlier", good, {"exit_code": 0}, commit="d" * 40),
        record("broken", bad, {"exit_code": 1}),
        record("cut", test("d")),
        record("old", test("e"), {"exit_code": 0}, commit="0" * 40),
    ]
    default = record("default", test("renamed", "failed"), {"exit_code": 1}, begin(), good, {"exit_code": 0})
    newer = record("newer", begin() | {"python": "3.15"}, good, {"exit_code": 0})
    mixed = evidence.page([default], [*complete, newer], ["d" * 40, "c" * 40])
    assert "| 3.11 (2 parts), 3.15 (1 part) | 3 of 6 |" in mixed
    page = evidence.page([default], complete, ["d" * 40, "c" * 40])
    for line in (
        "| `./bin/runtests --all` | dddddddd to cccccccc | 2027-01-01 | 3.11 | 2 of 5 |",
        "| sim | 2 | 2 | 7 |  |  | 4 |",
        "The tests required these, or an environment that contains them: rclone 1.60.",
        "- These parts of the complete run failed: `broken`.",
        "- These parts of the complete run did not finish: `cut`.",
        "- These parts of the complete run did not start: `old`.",
        "- 1 test was skipped: `needs 'root' |`",
    ):
        assert line in page.splitlines()
    assert f"- `tests/sim/{'b' * 120}` failed." in " ".join(page.split())
    assert "from 0.4" not in page and "renamed" not in page
