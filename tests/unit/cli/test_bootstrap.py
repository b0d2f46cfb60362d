"""bin/objstore before anything is installed, as a copy in an otherwise empty checkout."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

BIN = Path(__file__).parents[3] / "bin"


class Checkout:
    """bin/objstore, what it installs by, and a python3 that does what a test says instead of the real one."""

    def __init__(self, root):
        self.root = root
        (root / "bin").mkdir()
        shutil.copy(BIN / "objstore", root / "bin")
        shutil.copy(BIN / "objstore-object-server", root / "bin")
        (root / "pyproject.toml").write_text("[project]\n")
        (root / "requirements").mkdir()
        for name in ("run", "test"):
            (root / "requirements" / f"{name}.txt").write_text(f"# {name}\n")
        self.tools = root / "tools"
        self.tools.mkdir()
        for name in ("python", "python3.15"):
            self.script(self.tools / name, "exit 127")  # This hides the machine's own.

    def script(self, path, text):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def python3(self, text):
        self.script(self.tools / "python3", text)

    def has_venv(self):
        """A .venv whose python prints what it is called with, and notes calls of pip in a file."""
        self.python3("exit 0")
        pip = 'case "$2" in pip) echo "$*" >> "${0%/*}/../../called"; exit;; esac'
        self.script(self.root / ".venv/bin/python", f'{pip}\necho "$OBJSTORE_COMMAND" "$@"')

    def run(self, *arguments, name="objstore", cwd="/", **environ):
        environ["PATH"] = f"{self.tools}:{os.environ['PATH']}"
        command = [self.root / "bin" / name, *arguments]
        return subprocess.run(command, cwd=cwd, env=environ, capture_output=True, text=True)

    def installations(self):
        """Returns the arguments of each pip installation since the last call."""
        called = self.root / "called"
        lines = called.read_text().splitlines() if called.exists() else []
        called.unlink(missing_ok=True)
        return [line.split() for line in lines if " install " in line]


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


@pytest.mark.parametrize(
    ("python3", "said"),
    [
        ("case $2 in *version_info*) exit 1;; esac", "Python 3.15 or later is needed as python3"),
        ("case $2 in *ensurepip*) exit 1;; esac", "apt install python3-venv"),
        ("case $2 in venv) exit 1;; esac", "check that the checkout is writable"),
        (
            'case $2 in venv) mkdir -p "$4/bin"; cp /bin/false "$4/bin/python";; esac',
            "is the package registry reachable",
        ),
    ],
    ids=["old python", "no venv module", "no room", "no registry"],
)
def test_what_is_missing_is_said_with_exit_code_78(checkout, python3, said):
    checkout.python3(python3)
    result = checkout.run("status", "x")
    assert result.returncode == 78
    assert said in result.stderr.splitlines()[-1]


@pytest.mark.parametrize(
    ("system_python", "creator"),
    [("", "tools/python3"), ("missing", "tools/python3"), ("no-venv", "tools/python3"), ("complete", "complete")],
)
def test_an_unoptimized_python_gives_way_to_a_complete_one_of_the_system(checkout, system_python, creator):
    """The script asks python3 for the path of the system's build. An optimized python3 prints none."""
    create = f'case $2 in venv) echo "$0" > {checkout.root}/creator; exit 1;; esac'
    printed = checkout.root / system_python if system_python else ""
    checkout.python3(f"case $2 in *sysconfig*) echo {printed};; esac\n{create}")
    checkout.script(checkout.root / "complete", create)
    checkout.script(checkout.root / "no-venv", "exit 1")
    checkout.run("status")
    assert (checkout.root / "creator").read_text() == f"{checkout.root / creator}\n"


@pytest.mark.parametrize("python3", ["exit 127", "case $2 in *ensurepip*) exit 1;; esac"], ids=["old", "no venv"])
@pytest.mark.parametrize("name", ["python3.15", "python"])
def test_a_suitable_python_is_found_under_its_own_name(checkout, python3, name):
    checkout.python3(python3)
    checkout.script(checkout.tools / name, f'case $2 in venv) echo "$0" > {checkout.root}/creator; exit 1;; esac')
    checkout.run("status")
    assert (checkout.root / "creator").read_text() == f"{checkout.tools / name}\n"


def test_the_advice_names_the_package_of_the_python_that_was_found(checkout):
    checkout.python3("exit 1")
    checkout.script(checkout.tools / "python3.15", "case $2 in *ensurepip*) exit 1;; esac")
    assert "apt install python3.15-venv" in checkout.run("status").stderr


@pytest.mark.parametrize("has_newer", [True, False])
def test_an_environment_of_an_older_python_is_replaced_only_if_there_is_a_newer_one(checkout, has_newer):
    checkout.script(checkout.root / ".venv/bin/python", "case $2 in *version_info*) exit 1;; esac")
    checkout.python3(f'case $2 in venv) echo "$*" > {checkout.root}/created; exit 1;; esac' if has_newer else "exit 1")
    assert ("Python 3.15 or later is needed" in checkout.run("status").stderr) != has_newer
    assert (checkout.root / "created").exists() == has_newer and checkout.installations() == []


def test_another_operating_system_gets_one_line_before_anything_is_installed(checkout):
    checkout.script(checkout.tools / "uname", "echo Darwin")
    checkout.script(checkout.tools / "readlink", "echo 'illegal option' >&2; exit 1")
    result = checkout.run("up", "x")
    (line,) = result.stderr.splitlines()
    assert result.returncode == 78 and "Linux" in line and "image" in line


def test_an_installed_checkout_runs_at_once_from_anywhere(checkout, tmp_path):
    checkout.has_venv()
    checkout.run("status")
    checkout.installations()
    link = tmp_path / "link"
    link.symlink_to(checkout.root / "bin/objstore")
    result = subprocess.run([link, "up", "a b"], cwd="/", capture_output=True, text=True)
    assert result.stdout == f"{checkout.root}/bin/objstore -P -m objstore.cli.main up a b\n"
    assert checkout.run("c", name="objstore-object-server").stdout.endswith(
        "-m objstore.cli.services object-server c\n"
    )
    assert checkout.installations() == []


def test_it_installs_the_locked_requirements_and_nothing_beside_them(checkout):
    checkout.has_venv()
    assert checkout.run("status").stdout.endswith("objstore.cli.main status\n")
    requirements, package = checkout.installations()
    assert requirements[-2:] == ["-r", f"{checkout.root}/requirements/run.txt"]
    assert {"--no-deps", "--no-build-isolation"} < set(package)


@pytest.mark.parametrize("changed", ["pyproject.toml", "requirements/run.txt", "the system's Python"])
def test_it_installs_again_when_something_has_changed(checkout, changed):
    checkout.has_venv()
    checkout.run("status")
    checkout.installations()
    if changed == "the system's Python":
        python = checkout.root / ".venv/bin/python"
        python.symlink_to(python.rename(python.with_name("python3.99")))
    else:
        (checkout.root / changed).write_text("# more\n")
    assert checkout.run("status").returncode == 0
    assert len(checkout.installations()) == 2
    assert checkout.run("status").returncode == 0
    assert checkout.installations() == []


def test_an_environment_for_tests_stays_one(checkout):
    checkout.has_venv()
    checkout.run("status")
    checkout.installations()
    for environ in ({"OBJSTORE_REQUIREMENTS": "test"}, {}):
        (checkout.root / "pyproject.toml").write_text(f"# {environ}\n")
        checkout.run("status", **environ)
        assert checkout.installations()[0][-1].endswith("/requirements/test.txt")
