"""Two clusters of real processes, of which the first replicates buckets to the second."""

import json
from contextlib import ExitStack
from typing import Any

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore

KEYS = ("root", "secret-0123456789")
_VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class ClusterPair:
    """A context manager that runs both clusters. Their owners have the same key."""

    def __init__(self, source: Cluster, target: Cluster) -> None:
        self.source, self.target = source, target
        self._stack = ExitStack()

    def __enter__(self) -> ClusterPair:
        with ExitStack() as stack:
            for cluster in (self.source, self.target):
                set_owner_key(cluster.init().directory, KeyPair.chosen(KEYS[0], OWNER, KEYS[1]), "test")
                stack.enter_context(cluster)
            self._run("target", "add", "second", "http://{}:{}".format(*self.target.address))
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    @staticmethod
    def s3(cluster: Cluster) -> Client:
        return Client(cluster.address, Signer(*KEYS))

    def replicate(self, bucket: str, *options: str) -> None:
        self._run("add", bucket, f"second/{bucket}", *options)

    def status(self, bucket: str) -> dict[str, Any]:
        """Returns the state of the bucket's destination, or {} if the cluster cannot tell."""
        output = self.command("status", bucket, "--json")[1]
        found: dict[str, Any] = json.loads(output)[0] if output else {}
        return found

    def command(self, *arguments: str) -> tuple[int, str, str]:
        login = {"OBJSTORE_TARGET_ACCESS_KEY": KEYS[0], "OBJSTORE_TARGET_SECRET_KEY": KEYS[1]}
        return objstore("replicate", *arguments, "--cluster", self.source.directory.root, environ=login)

    def _run(self, *arguments: str) -> None:
        code, _, errors = self.command(*arguments)
        assert code == 0, errors


def new_bucket(client: Client, name: str, *, is_versioned: bool = True) -> None:
    assert client.put(f"/{name}").status == 200
    assert not is_versioned or client.put(f"/{name}?versioning", _VERSIONING).status == 200


def listed_keys(client: Client, bucket: str) -> list[str]:
    found: list[str] = []
    while page := client.get(f"/{bucket}", marker=found[-1] if found else "").texts("Contents/Key"):
        found += page
    return found
