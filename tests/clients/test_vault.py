"""vault_keymaster against a real Vault server, with the commands of doc/operations/encryption.md."""

import subprocess

import pytest

from objstore.config.errors import ConfigError
from objstore.middleware.encryption.vault_keymaster import filter_factory
from tests.clients import tools
from tests.clients.drivers import Command
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until
from tests.support.ports import PortBlock

pytestmark = pytest.mark.long

POLICY = 'path "transit/decrypt/objstore" { capabilities = ["update"] }'


@pytest.fixture(scope="module")
def settings(tmp_path_factory):
    """Starts Vault, and yields the settings of a keymaster with a default secret and the secret `finance`."""
    folder, ports, program = (
        tmp_path_factory.mktemp("vault"),
        PortBlock(),
        tools.from_conda_forge("vault", "vault=1.21.4"),
    )
    address, log = f"127.0.0.1:{ports.first}", folder / "log"
    environ = {"HOME": str(folder), "VAULT_ADDR": f"http://{address}", "VAULT_TOKEN": "root", "NO_PROXY": "*"}
    start = [
        program,
        "server",
        "-dev",
        "-dev-no-store-token",
        "-dev-root-token-id=root",
        f"-dev-listen-address={address}",
    ]
    with log.open("wb") as output, subprocess.Popen(start, env=environ, stdout=output, stderr=output) as server:
        try:
            until(lambda: "Root Token" in log.read_text(), f"Vault is ready; see {log}", 120)
            vault = Command(program, environ).output
            vault(["secrets", "enable", "transit"])
            vault(["write", "-f", "transit/keys/objstore"])
            found = {"url": environ["VAULT_ADDR"], "token_file": str(folder / "token")}
            for name in ("key_id", "key_id_finance"):
                wrapped = vault(["write", "-f", "-field=ciphertext", "transit/datakey/wrapped/objstore"])
                found[name] = f"objstore:{wrapped.strip()}"
            vault(["write", "-f", "transit/keys/objstore/rotate"])
            (folder / "policy").write_text(POLICY)
            vault(["policy", "write", "objstore", str(folder / "policy")])
            (folder / "token").write_text(vault(["token", "create", "-policy=objstore", "-field=token"]) + "\r\n")
            yield found
        finally:
            server.kill()
            ports.release()


def test_a_cluster_encrypts_with_secrets_that_vault_decrypts(settings, tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1)
    pipeline = " ".join(cluster.setting("pipeline:main", "pipeline").split())
    cluster.configure("pipeline:main", "pipeline", pipeline.replace("keymaster", "vault_keymaster"))
    for key, value in {"use": "egg:objstore#vault_keymaster", **settings}.items():
        cluster.configure("filter:vault_keymaster", key, value)
    named = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "finance"}
    with cluster:
        s3 = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert s3.put("/bucket").status == s3.put("/bucket/k", b"ledger", named).status == 200
        cluster.reload()
        read = s3.get("/bucket/k")
        assert read.body == b"ledger" and named.items() <= read.headers.items()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"key_id": "other:vault:v1:AAAA"}, "its policy lacks update"),
        ({"key_id": "objstore:vault:v1:AAAA"}, "did not encrypt this value"),
        ({"key_id": "vault:v1:AAAA"}, "must have the form"),
        ({"token_file": "/dev/null"}, "contains only the token"),
        ({"url": "vault.example"}, "an https:// or http:// address"),
    ],
)
def test_a_secret_that_cannot_be_decrypted_stops_the_start(settings, changes, message):
    with pytest.raises(ConfigError, match=message):
        filter_factory({}, **settings | changes)
