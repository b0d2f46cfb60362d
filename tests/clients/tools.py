"""Installs the clients that the tests use, at pinned versions, into a cache directory.

Python clients get a venv each. npm, Maven, Go and conda-forge provide some others, and apt provides the rest.
"""

import fcntl
import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.support import records
from tests.support.packages import ToolsMissing, apt_install, programs, run

__all__ = [
    "Tools", "ToolsMissing", "browser", "duplicity", "hadoop", "install", "javascript_sdk", "prometheus", "python_with",
    "s5cmd", "helm",
]  # fmt: skip

HERE = Path(__file__).parent
REQUIREMENTS = HERE.parents[1] / "requirements"
S5CMD = "s5cmd=2.3.0"
HELM = "kubernetes-helm=4.2.0"
MINIO_GO = ("github.com/minio/minio-go/v7@v7.4.1", "h1:PtU/zIOfQRWZ+QydXAZysc+xZYHdG+BBR4Z6TUvy73w=")
"""The module and its checksum. The module's own go.sum has those of its dependencies."""
GO = "go-nocgo=1.26"
HADOOP_JAVA = "openjdk=17.0.18"
"""Hadoop 3.3 calls Subject.getSubject(), which fails from Java 23 on."""
NODE_MAJOR_MIN = 26
_MAVEN_CLASSPATH = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:build-classpath"


@dataclass(frozen=True, slots=True)
class Tools:
    swift: Path
    rclone: Path
    rsync: Path


def cache_directory() -> Path:
    """Where installed clients are kept between runs."""
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(base) / "objstore-tests"


def install() -> Tools:
    """The clients, installed where they are missing. ToolsMissing when that is not possible (no network, no root)."""
    found = programs({"rclone": "rclone", "rsync": "rsync"})
    return Tools(python_with("swiftclient").parent / "swift", found["rclone"], found["rsync"])


def python_with(client: str) -> Path:
    """A Python with what requirements/<client>.txt names; installed again when that changes. Raises ToolsMissing."""
    requirements = REQUIREMENTS / f"{client}.txt"

    def pip_install(folder: Path) -> None:
        # Installing another pip and compiling modules that no test imports would take most of the time.
        run([sys.executable, "-m", "venv", "--without-pip", str(folder)])
        pip = [sys.executable, "-m", "pip", "--python", str(folder / "bin" / "python"), "--disable-pip-version-check"]
        run([*pip, "install", "--quiet", "--no-compile", "-r", str(requirements)])

    for wanted in tomllib.loads((HERE.parents[1] / "pyproject.toml").read_text())["dependency-groups"][client]:
        pin = re.search(rf"^{re.split('[>[]', wanted)[0]}==\S+", requirements.read_text(), re.MULTILINE)
        records.note("program", pin[0].replace("==", " "))
    return installed(client, requirements.read_bytes(), pip_install) / "bin" / "python"


def tests_of(package: str) -> Path:
    """Returns a folder that holds only `tests` from the source distribution that requirements/suites.txt pins.

    Raises ToolsMissing.
    """
    pin = re.search(rf"^{package}==.*\n(?: +--hash.*\n)+", (REQUIREMENTS / "suites.txt").read_text(), re.MULTILINE)[0]

    def unpack(folder: Path) -> None:
        folder.mkdir()
        (folder / "pin.txt").write_text(pin)
        options = ["--quiet", "--no-deps", "--no-binary", ":all:", "--no-build-isolation", "--dest", str(folder)]
        run([sys.executable, "-m", "pip", "download", *options, "-r", str(folder / "pin.txt")])
        (archive,) = folder.glob("*.tar.gz")
        run(["tar", "-xzf", str(archive), "-C", str(folder), "--strip-components=1", f"{archive.name[:-7]}/tests"])
        archive.unlink()

    return installed(f"{package}-tests", pin.encode(), unpack)


def minio_go_tests() -> Path:
    """Builds minio-go's functional tests as a program. Raises ToolsMissing."""
    module, checksum = MINIO_GO

    def build(folder: Path) -> None:
        go, environ = shutil.which("go") or str(from_conda_forge("go", GO)), {**os.environ, "CGO_ENABLED": "0"}
        folder.mkdir()
        found = json.loads(run([go, "-C", str(folder), "mod", "download", "-json", module], environ))
        assert found["Sum"] == checksum, f"{module} has the checksum {found['Sum']}"
        run([go, "-C", found["Dir"], "build", "-o", str(folder / "functional_tests"), "functional_tests.go"], environ)

    records.note("program", f"minio-go {module.partition('@v')[2]}")
    return installed("minio-go", module.encode(), build) / "functional_tests"


def javascript_sdk() -> tuple[Path, Path]:
    """Node.js, and a node_modules with the packages of javascript/package-lock.json. Raises ToolsMissing."""
    found = programs({"node": "nodejs", "npm": "npm"})
    version = subprocess.run([found["node"], "--version"], capture_output=True, text=True, check=True).stdout.strip()
    if int(version.removeprefix("v").partition(".")[0]) < NODE_MAJOR_MIN:
        raise ToolsMissing(f"the tests of the JavaScript SDK need Node.js {NODE_MAJOR_MIN} or later, not {version}")
    lock = HERE / "javascript" / "package-lock.json"

    def npm_install(folder: Path) -> None:
        folder.mkdir()
        for file in (lock, lock.with_name("package.json")):
            shutil.copy(file, folder)
        options = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        run([str(found["npm"]), "ci", "--prefix", str(folder), *options])

    records.note("program", "the AWS SDK for JavaScript")
    return found["node"], installed("javascript", lock.read_bytes(), npm_install) / "node_modules"


def s5cmd() -> Path:
    """conda-forge's build, since Debian 12 has none; without micromamba, the one in PATH. Raises ToolsMissing."""
    return from_conda_forge("s5cmd", S5CMD)


def helm() -> Path:
    """conda-forge's build, since Debian has none; without micromamba, the one in PATH. Raises ToolsMissing."""
    return from_conda_forge("helm", HELM)


def from_conda_forge(program: str, package: str) -> Path:
    micromamba = shutil.which("micromamba")
    if micromamba is None:
        if (found := shutil.which(program)) is None:
            raise ToolsMissing(f"neither {program} nor micromamba, which would install it, is in PATH")
        return Path(found)

    def conda_install(folder: Path) -> None:
        run([micromamba, "create", "-y", "-q", "-p", str(folder), "--override-channels", "-c", "conda-forge", package])

    records.note("program", package.replace("=", " "))
    return installed(program, package.encode(), conda_install) / "bin" / program


def hadoop() -> tuple[Path, str]:
    """Java, and the class path of the jars that hadoop/pom.xml names (about 350 MB). Raises ToolsMissing."""
    return from_conda_forge("java", HADOOP_JAVA), from_maven("hadoop")[1]


def from_maven(name: str) -> tuple[Path, str]:
    """Returns Java, and the class path of the jars that NAME/pom.xml names. Raises ToolsMissing."""
    found = programs({"java": "default-jre-headless", "mvn": "maven"})
    pom = HERE / name / "pom.xml"

    def maven_install(folder: Path) -> None:
        folder.mkdir()
        options = [f"-Dmaven.repo.local={folder / 'repository'}", f"-Dmdep.outputFile={folder / 'classpath.txt'}"]
        copy = shutil.copy(pom, folder)
        run([str(found["mvn"]), "-B", "-q", "--strict-checksums", "-f", str(copy), *options, _MAVEN_CLASSPATH])

    records.note("program", name)
    return found["java"], (installed(name, pom.read_bytes(), maven_install) / "classpath.txt").read_text()


def installed(name: str, pins: bytes, install_into: Callable[[Path], None]) -> Path:
    """The folder of a client in the cache. install_into creates it anew unless it was installed from the same pins."""
    folder = cache_directory() / name
    record = folder / "installed.txt"
    folder.parent.mkdir(parents=True, exist_ok=True)
    # Groups of tests that run concurrently may need the same client.
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not record.exists() or record.read_bytes() != pins:
            shutil.rmtree(folder, ignore_errors=True)
            install_into(folder)
            record.write_bytes(pins)
    return folder


def duplicity() -> Path:
    """Raises ToolsMissing."""
    found = programs({"duplicity": "duplicity", "gpg": "gnupg"})
    if not Path("/usr/lib/python3/dist-packages/swiftclient").is_dir():
        apt_install(["python3-swiftclient"])  # Its swift backend; duplicity runs in the system's Python.
    return found["duplicity"]


def browser() -> tuple[Path, Path]:
    """Chromium and its driver. Raises ToolsMissing."""
    found = programs({"chromium": "chromium", "chromedriver": "chromium-driver"})
    return found["chromium"], found["chromedriver"]


def prometheus() -> tuple[Path, Path]:
    """Prometheus and promtool. Raises ToolsMissing."""
    found = programs({"prometheus": "prometheus", "promtool": "prometheus"})
    return found["prometheus"], found["promtool"]
