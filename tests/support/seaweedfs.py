"""Runs SeaweedFS on loopback, as a second S3 store that we did not write."""

import json
import subprocess
from contextlib import contextmanager

from tests.clients import tools
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.minio_start import quietly
from tests.support.ports import PortBlock

SEAWEEDFS = "seaweedfs=4.18"


@contextmanager
def running_seaweedfs(directory, keys):
    """Yields the address of the S3 API of a new server. keys: The administrator's access key and secret."""
    program, ports, log = tools.from_conda_forge("weed", SEAWEEDFS), PortBlock(), directory / "weed.log"
    user = {"name": "root", "credentials": [{"accessKey": keys[0], "secretKey": keys[1]}], "actions": ["Admin"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [user]}))
    names = [f"{server}.port{kind}" for server in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
    command = [
        program, "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={directory}", "-master.telemetry=false",
        "-master.electionTimeout=1s", "-master.volumeSizeLimitMB=64", "-volume.max=1000", "-volume.minFreeSpace=0",
        "-s3", f"-s3.config={directory / 's3.json'}", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock",
        "-filer.localSocket=filer.sock", *(f"-{name}={port}" for port, name in enumerate(names, ports.first)),
    ]  # fmt: skip
    address = "127.0.0.1", ports.first
    client = Client(address, Signer(*keys))

    def is_writable():
        client.put("/ready")
        return client.put("/ready/object", bytes(10_000)).status == 200

    with (
        log.open("wb") as output,
        subprocess.Popen(command, cwd=directory, env={"HOME": str(directory)}, stdout=output, stderr=output) as server,
    ):
        try:
            until(lambda: server.poll() is not None or quietly(is_writable), f"SeaweedFS is ready; see {log}", 120, 0.3)
            assert server.poll() is None, f"SeaweedFS has exited: {log.read_text()[-1000:]}"
            yield address
        finally:
            server.kill()
            ports.release()
