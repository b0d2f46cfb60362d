"""objstore agrees with the model, and the model notices the faults of mutations.py.

The simulator needs a process that has not used the real clock, so each of its tests starts one.
"""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import records

ROOT = Path(__file__).parents[2]
PROGRAMS = Path(__file__).parent / "programs"
PATIENCE_S = 1800

SEEDS = "3,23,63,93,130,172,185,207,208,221,278,813"
"""Together they have every feature."""
MORE_SEEDS = [f"{first}..{first + 19}" for first in range(1, 201, 20)]
PROCESS_SEEDS = (14,)
FOUND_BY = {
    "restore forgets its source": ("restore trash", "5..20"),
    "null deletion lost": ("versions pair", "2..20"),
    "restored replica stays a replica": ("restore two-way", "4..20"),
}
"""For each mutation, the features and the seeds with which the generator finds it."""


def run(*arguments):
    command = [sys.executable, "-m", "tests.model", *map(str, arguments)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S)
    return done.returncode, done.stdout + done.stderr


def passes(*arguments):
    code, output = run(*arguments)
    assert code == 0, output[-20_000:]
    return output


def passed_count(output):
    return int(re.search(r"^(\d+) passed, 0 failed$", output, re.MULTILINE)[1])


def test_the_model_is_short_and_imports_nothing_from_objstore():
    sources = [path.read_text() for path in (ROOT / "tests/model/spec").glob("*.py")]
    nodes = [node for source in sources for node in ast.walk(ast.parse(source))]
    names = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    names |= {each.name for node in nodes if isinstance(node, ast.Import) for each in node.names}

    packages = {name.partition(".")[0] for name in names if not name.startswith("tests.model.spec")}
    assert packages <= sys.stdlib_module_names
    assert sum(source.count("\n") for source in sources) < 1500


def test_a_few_seeds_that_have_every_operation_and_every_invisible_change_pass():
    from tests.model.driver import CHANGES
    from tests.model.spec.store import Store

    output = passes("--seeds", SEEDS, "--counts", "--shrink", 0)
    records.count("seeds", passed_count(output))

    helpers = {"tick", "bucket", "version", "upload", "snapshot", "is_replicated"}
    operations = {name for name in vars(Store) if not name.startswith("_")} - helpers
    others = {"slow", "overlap", "cut", "moved", "refused", "two-way", "container-sharder splits"}
    assert not {*operations, *CHANGES, *others} - set(re.findall(r"^count (.+): \d+$", output, re.MULTILINE))


@pytest.mark.long
@pytest.mark.parametrize("seeds", MORE_SEEDS)
def test_more_seeds_pass(seeds):
    records.count("seeds", passed_count(passes("--seeds", seeds, "--shrink", 0)))


@pytest.mark.long
@pytest.mark.parametrize("seed", PROCESS_SEEDS)
def test_real_processes_agree_with_the_model(seed):
    records.count("seeds", passed_count(passes("--processes", "--seeds", seed, "--shrink", 0)))


@pytest.mark.long
def test_two_sites_of_real_processes_agree_with_the_model():
    assert passed_count(passes("--processes", "--replay", PROGRAMS.parent / "tour.txt", "--shrink", 0)) == 1


def test_the_programs_that_have_found_faults_pass():
    paths = sorted(PROGRAMS.iterdir())
    assert passed_count(passes("--replay", *paths, "--shrink", 0)) == len(paths)


@pytest.mark.long
@pytest.mark.parametrize("mutation", FOUND_BY)
def test_the_generator_finds_the_fault_of_a_mutation(mutation):
    features, seeds = FOUND_BY[mutation]
    options = "--only", *features.split(), "--shrink", 0
    code, output = run("--mutation", mutation, "--seeds", seeds, "--failures", 1, *options)
    failed = re.search(r"^seed (\d+): FAILED, (?!crash)", output, re.MULTILINE)
    assert code == 1 and failed, output[-5000:]
    passes("--seeds", failed[1], *options)
    records.count("mutations", 1)


def test_every_mutation_is_tried():
    known = re.findall(r'^    "(.+)": _\w+,$', (ROOT / "tests/model/mutations.py").read_text(), re.MULTILINE)
    assert sorted(known) == sorted(FOUND_BY)


@pytest.mark.long
def test_a_seed_is_the_same_run_again_whatever_ran_before_it():
    first, second = (passes("--seeds", seeds, "--trace").partition("setup(seed=9,")[2] for seeds in ("8,9", "9"))
    assert first.partition("seed 9:")[0] == second.partition("seed 9:")[0] != ""
