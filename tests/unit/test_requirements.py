"""The files that bin/lock writes to requirements/ match pyproject.toml and list everything that gets installed."""

import re
import tomllib
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
DEPENDENCIES = PYPROJECT["project"]["dependencies"]
BUILD = PYPROJECT["build-system"]["requires"]
ASKED = {
    "run": DEPENDENCIES + BUILD,
    "test": DEPENDENCIES + BUILD + PYPROJECT["project"]["optional-dependencies"]["test"],
    **PYPROJECT["dependency-groups"],
}
"""By file of requirements/: what it has to satisfy."""


def locked(file):
    """Requirement by name. Each line of the file that begins one ends with a backslash, and its checksums follow."""
    text = (ROOT / "requirements" / f"{file}.txt").read_text()
    found = [Requirement(line) for line in re.findall(r"^([a-z0-9].*?) \\$", text, re.MULTILINE)]
    assert len(re.findall(r"^[a-z0-9].*\\\n    --hash=sha256:", text, re.MULTILINE)) == len(found) > 0
    return {canonicalize_name(requirement.name): requirement for requirement in found}


def applies(requirement):
    return requirement.marker is None or requirement.marker.evaluate({"extra": ""})


def version_of(requirement):
    (exact,) = requirement.specifier
    assert exact.operator == "=="
    return exact.version


def test_every_set_that_pyproject_names_is_locked():
    assert {path.stem for path in (ROOT / "requirements").iterdir()} == set(ASKED)


@pytest.mark.parametrize("file", ASKED)
def test_a_lock_is_within_the_ranges_of_pyproject(file):
    pins = locked(file)
    for asked in map(Requirement, ASKED[file]):
        if applies(asked):
            pin = pins[canonicalize_name(asked.name)]
            assert applies(pin), f"{pin} is not installed here: run ./bin/lock"
            assert asked.specifier.contains(version_of(pin)), f"{pin}, where {asked} is asked: run ./bin/lock"


@pytest.mark.parametrize("file", ["run", "test"])
def test_what_pyproject_no_longer_names_has_left_the_lock(file):
    text = (ROOT / "requirements" / f"{file}.txt").read_text()
    entries = re.split(r"^(?=[a-z0-9])", text, flags=re.MULTILINE)[1:]
    direct = {canonicalize_name(Requirement(entry.split(" \\")[0]).name) for entry in entries if "objstore" in entry}
    assert direct == {canonicalize_name(Requirement(asked).name) for asked in ASKED[file] if asked not in BUILD}


def test_tests_run_with_the_versions_that_users_get():
    assert locked("run").items() <= locked("test").items()


def test_every_range_has_both_ends():
    groups = [*ASKED.values(), *PYPROJECT["project"]["optional-dependencies"].values()]
    for asked in {Requirement(text) for group in groups for text in group}:
        assert {each.operator for each in asked.specifier} == {">=", "<"}, (
            f"{asked}: a release nobody tried may break it"
        )


def test_what_the_locked_packages_need_is_locked_as_well():
    """Where these very versions are installed: in .venv."""
    pins = locked("test")
    for name, pin in pins.items():
        try:
            installed = metadata.distribution(name)
        except metadata.PackageNotFoundError:
            continue
        if installed.version == version_of(pin):
            needed = [Requirement(text) for text in installed.requires or []]
            assert {canonicalize_name(each.name) for each in needed if applies(each)} <= set(pins), name
