"""Runs a MinIO server on loopback, so that the suite can be compared with a store that we did not write."""

import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from tests.support.cluster import until
from tests.support.ports import PortBlock

KMS_KEY = "testkey-1"
"""The named encryption key that the suite expects an endpoint to have."""
_STARTUP_S = 60.0


@contextmanager
def running_minio(
    program: str,
    directory: Path,
    keys: tuple[str, str],
    domain: str,
    more: Mapping[str, str] | None = None,
    drive: str = "drive",
    words: Sequence[object] = (),
) -> Iterator[tuple[str, int]]:
    """Yields the address of a new server in `directory`.

    keys: The root user's access key and secret.
    drive: The name of its drive, or a pattern such as drive{1...4}.
    words: Further pools and flags.
    """
    ports = PortBlock()
    address = "127.0.0.1", ports.first
    environ = {
        "HOME": str(directory),
        "MINIO_ROOT_USER": keys[0],
        "MINIO_ROOT_PASSWORD": keys[1],
        "MINIO_DOMAIN": domain,
        "MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{'A' * 43}=",
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
        "MINIO_CI_CD": "1",  # Allows a drive on the root file system.
        **(more or {}),
    }
    log = directory / "minio.log"
    command = [program, "server", "--quiet", "--address", "{}:{}".format(*address), str(directory / drive)]
    command += map(str, words)
    with log.open("wb") as output, subprocess.Popen(command, env=environ, stdout=output, stderr=output) as server:
        try:
            until(lambda: server.poll() is not None or _is_ready(address), f"MinIO is ready; see {log}", _STARTUP_S)
            assert server.poll() is None, f"MinIO has exited: {log.read_text()[-1000:]}"
            yield address
        finally:
            server.kill()
            ports.release()


def _is_ready(address: tuple[str, int]) -> bool:
    connection = HTTPConnection(*address, timeout=5)
    try:
        connection.request("GET", "/minio/health/cluster")
        return connection.getresponse().status == 200
    except OSError, HTTPException:
        return False
    finally:
        connection.close()
