"""Runs MinIO's command line on loopback, with the entry point of our image or with MinIO itself."""

import os
import subprocess
import sys
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path

import pytest

from tests.clients import tools
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, until
from tests.support.ports import PortBlock

IMAGE = Path(__file__).parents[2] / "deploy/image"
MINIO = "minio-server=2025.01.20.14.49.07"
BOTH = ["objstore", pytest.param("minio", marks=pytest.mark.long)]
"""The parameters of a test that MinIO must pass too."""
DEFAULT_KEYS = ("minioadmin", "minioadmin")
DEFAULT_ROOT = dict(zip(("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), DEFAULT_KEYS, strict=True))


def image_environ(home):
    """Returns the variables under which the image's scripts run here."""
    path = os.pathsep.join([str(IMAGE), str(Path(sys.executable).parent), "/usr/bin", "/bin"])
    return {"HOME": str(home), "PATH": path, "PYTHONPYCACHEPREFIX": sys.pycache_prefix or ""}


class Container:
    """Stands for a series of containers with the same ports. `store` is objstore or minio."""

    def __init__(self, store, folder):
        self.store, self.folder, self.ports = store, folder, PortBlock()
        self.address, self.console_port = ("127.0.0.1", self.ports.first), self.ports.first + 1
        self.url = "http://{}:{}".format(*self.address)
        self.environ = image_environ(folder) | DEFAULT_ROOT
        self.within, self.process = (), None
        if store == "minio":
            self.program = tools.from_conda_forge("minio", MINIO)
            self.environ |= {"MINIO_UPDATE": "off", "MINIO_CI_CD": "1"}
        else:
            self.program = IMAGE / "docker-entrypoint.sh"
            self.environ |= {"OBJSTORE_NODE_PORT": str(self.ports.first + 10), "OBJSTORE_PART_POWER": "4"}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.ports.release()

    @property
    def output(self):
        return (self.folder / "output").read_text()

    def client(self, *keys, region="us-east-1"):
        return Client(self.address, Signer(*keys, region) if keys else None)

    @contextmanager
    def running(self, *words, is_ready=None, host="127.0.0.1", **variables):
        """Runs `WORDS --address … --console-address …` until it responds, and stops it afterwards.

        host: None leaves out the addresses.
        """
        command = self._command(words, host)
        environ = self.environ | {name: str(value) for name, value in variables.items()}
        with (
            (self.folder / "output").open("wb") as output,
            subprocess.Popen(command, env=environ, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as process,
        ):
            try:
                until(lambda: process.poll() is not None or quietly(is_ready or self._is_ready), "a start", poll_s=0.1)
                assert process.poll() is None, self.output
                self.process = process
                yield self
            finally:
                process.terminate()
                process.wait(PATIENCE_S)
        assert "Traceback" not in self.output, self.output

    def fails(self, *words, **variables):
        """Runs a start that is expected to end by itself, and returns its exit code and its output."""
        options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "timeout": PATIENCE_S}
        done = subprocess.run(self._command(words), env=self.environ | variables, **options)
        return done.returncode, done.stdout + done.stderr

    def _command(self, words, host="127.0.0.1"):
        addresses = ["--address", f"{host}:{self.address[1]}", "--console-address", f"{host}:{self.console_port}"]
        return [*self.within, self.program, *map(str, words), *([] if host is None else addresses)]

    def _is_ready(self):
        return self.client().get("/minio/health/cluster").status == 200


def quietly(condition):
    try:
        return condition()
    except OSError, HTTPException, AssertionError:  # The last is a connection that ended without a response.
        return False
