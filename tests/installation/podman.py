"""Builds the image with Podman, and runs compose files with Docker Compose against Podman's API.

No image registry is used: debootstrap and conda-forge's Python make the base image. Containers run under Docker's
default seccomp profile, which Debian's package of Docker's source contains, and on a bridge inside a network namespace
of their own. All of this requires root and micromamba.
"""

import json
import os
import resource
import shutil
import subprocess
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path

from tests.clients.tools import from_conda_forge, installed
from tests.installation.checkout import ROOT, run
from tests.support.cluster import until
from tests.support.namespaces import Network
from tests.support.packages import ToolsMissing, apt_install, programs

BUILD_S = 900.0
COMMAND_S = 300.0
_SUITE, _PYTHON = "trixie", "python=3.15"
_COMPOSE = "docker-compose=5.5.1"
_PACKAGES = {"podman": "podman", "runc": "runc", "debootstrap": "debootstrap", "iptables": "iptables"}
_DOCKER_SOURCE = "golang-github-docker-docker-dev"
_LOCAL_CERTIFICATES = Path("usr/local/share/ca-certificates")
_HOST = "host"


class Podman:
    """A Podman with its own storage in `folder`, in which the images are built from this checkout."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        programs(_PACKAGES)
        if not Path("/usr/lib/podman/aardvark-dns").exists():
            apt_install(["netavark", "aardvark-dns"])
        self._compose = from_conda_forge("docker-compose", _COMPOSE)
        self._folder = folder
        self._environ = _configure(folder)
        self.network = stack.enter_context(Network([_HOST]))
        stack.callback(self.run, "rmi", "--all", "--force")
        self._build()
        self._serve(stack)

    def run(self, *words: object) -> str:
        """Runs a podman command, which must succeed, and returns its output."""
        return run(*self._within(), "podman", *words, cwd=ROOT, timeout_s=COMMAND_S, environ=self._environ)

    def inspect(self, container: str) -> dict:
        return json.loads(self.run("inspect", container))[0]

    def logs(self, container: str) -> str:
        """Returns a container's standard output and standard error."""
        command = ("sh", "-c", 'podman logs "$0" 2>&1', container)
        return run(*command, cwd=ROOT, timeout_s=COMMAND_S, environ=self._environ)

    def compose(self, file: str, environ: Mapping[str, str], *words: object) -> str:
        """Runs a command of Docker Compose on a file in deploy/compose."""
        command = (self._compose, "--file", ROOT / "deploy/compose" / file, *words)
        return run(*command, cwd=ROOT, timeout_s=COMMAND_S, environ={**self._environ, **environ})

    def on_host(self, function, *arguments):
        """Calls a function in the network in which the containers' ports are published."""
        return self.network.call(_HOST, function, *arguments)

    def _within(self) -> list[str]:
        """Enters only the network. `ip netns exec` would also hide Podman's mounts from its next command."""
        return ["nsenter", f"--net=/run/netns/{self.network.within(_HOST)[-1]}"]

    def _build(self) -> None:
        """Builds in the machine's own network, because the build installs packages."""
        archive = installed("debian-base", f"{_SUITE} {_PYTHON}".encode(), _bootstrap) / "base.tar"
        options = ("--network", "host", "--format", "docker", "--build-arg", "BASE=localhost/debian-base")
        build = ("build", *options, "--pull-never", "--file", "Containerfile")
        for words in (
            ("import", "--change", "ENV PIP_CERT=/etc/ssl/certs/ca-certificates.crt", archive, "localhost/debian-base"),
            (*build, "--tag", "docker.io/library/objstore", "."),
            (*build, "--target", "minio", "--tag", "docker.io/library/objstore:minio", "."),
        ):
            run("podman", *words, cwd=ROOT, timeout_s=BUILD_S, environ=self._environ)

    def _serve(self, stack: ExitStack) -> None:
        command = [*self._within(), "podman", "system", "service", "--time", "0", self._environ["DOCKER_HOST"]]
        service = stack.enter_context(subprocess.Popen(command, env={**os.environ, **self._environ}))
        stack.callback(service.terminate)
        until((self._folder / "api").exists, "Podman's API")


def _configure(folder: Path) -> dict[str, str]:
    """Writes Podman's configuration, and returns the variables that select it."""
    profile = next(installed("docker-source", _DOCKER_SOURCE.encode(), _unpack_docker).rglob("seccomp/default.json"))
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    (folder / "containers.conf").write_text(
        f'[containers]\nseccomp_profile = "{profile}"\n'
        f'default_ulimits = ["nofile={files}:{files}", "nproc=4096:4096"]\n'
        f'[engine]\nruntime = "runc"\ntmp_dir = "{folder}/tmp"\ncgroup_manager = "cgroupfs"\n'
        f'[network]\nnetwork_backend = "netavark"\nnetwork_config_dir = "{folder}/networks"\n'
    )
    (folder / "storage.conf").write_text(
        f'[storage]\ndriver = "overlay"\ngraphroot = "{folder}/storage"\nrunroot = "{folder}/run"\n'
    )
    (folder / "docker").mkdir()
    (folder / "docker/config.json").write_text("{}")
    return {
        "CONTAINERS_CONF": str(folder / "containers.conf"),
        "CONTAINERS_STORAGE_CONF": str(folder / "storage.conf"),
        "DOCKER_HOST": f"unix://{folder}/api",
        "DOCKER_CONFIG": str(folder / "docker"),
    }


def _bootstrap(folder: Path) -> None:
    """Creates a minimal Debian with Python. It trusts this machine's own authorities, as a package proxy requires."""
    if shutil.which("micromamba") is None:
        raise ToolsMissing("micromamba, which installs Python into the base image, is not in PATH")
    root = folder / "root"
    root.mkdir(parents=True)
    run("debootstrap", "--variant=minbase", _SUITE, root, cwd=folder, timeout_s=BUILD_S)
    places = ("--prefix", root / "opt/python", "--relocate-prefix", "/opt/python")
    conda = ("micromamba", "create", "-y", "-q", *places, "--override-channels", "-c", "conda-forge", _PYTHON)
    run(*conda, cwd=folder, timeout_s=BUILD_S)
    (root / "usr/local/bin/python3").symlink_to("/opt/python/bin/python3")
    if (Path("/") / _LOCAL_CERTIFICATES).is_dir():
        shutil.copytree(Path("/") / _LOCAL_CERTIFICATES, root / _LOCAL_CERTIFICATES, dirs_exist_ok=True)
    run("tar", "-C", root, "--exclude=*.deb", "-cf", "base.tar", ".", cwd=folder, timeout_s=BUILD_S)
    shutil.rmtree(root)


def _unpack_docker(folder: Path) -> None:
    folder.mkdir()
    run("apt-get", "download", _DOCKER_SOURCE, cwd=folder, timeout_s=BUILD_S)
    run("dpkg", "--extract", next(folder.glob("*.deb")), ".", cwd=folder, timeout_s=BUILD_S)
