"""vault_keymaster against a real Vault server, with the commands of doc/operations/encryption.md."""

import re
import subprocess
from pathlib import Path

import pytest

from objstore.proxy.middleware.encryption.vault_keymaster import filter_factory
from objstore.runtime.config.errors import ConfigError
from tests.clients import tools
from tests.clients.drivers import Command
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until
from tests.support.ports import PortBlock

pytestmark = pytest.mark.long

POLICY = 'path "transit/decrypt/objstore" { capabilities = ["update"] }'


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    """Starts Vault. Yields the settings of a keymaster with a default secret and the secret `finance`, the `vault`
    command, and the unseal key."""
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
            yield found, vault, re.search(r"Unseal Key: (\S+)", log.read_text())[1]
        finally:
            server.kill()
            ports.release()


@pytest.fixture
def settings(running):
    return running[0]


def encrypting_cluster(settings, tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1, combines_daemons=True)
    pipeline = " ".join(cluster.setting("pipeline:main", "pipeline").split())
    cluster.configure("pipeline:main", "pipeline", pipeline.replace("keymaster", "vault_keymaster"))
    for key, value in {"use": "egg:objstore#vault_keymaster", **settings}.items():
        cluster.configure("filter:vault_keymaster", key, value)
    return cluster


def test_a_cluster_encrypts_with_secrets_that_vault_decrypts(settings, tmp_path):
    cluster = encrypting_cluster(settings, tmp_path)
    named = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "finance"}
    with cluster:
        s3 = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert s3.put("/bucket").status == s3.put("/bucket/k", b"ledger", named).status == 200
        cluster.reload()
        read = s3.get("/bucket/k")
        assert read.body == b"ledger" and named.items() <= read.headers.items()


def test_after_a_power_cut_a_node_waits_for_its_token_and_for_a_sealed_vault(running, tmp_path):
    settings, vault, unseal_key = running
    token = tmp_path / "token"
    cluster = encrypting_cluster(settings | {"token_file": str(token)}, tmp_path)
    vault(["operator", "seal"])
    try:
        cluster.start_unready()
        until(lambda: "token_file" in cluster.output(), "the node waits for the token")
        token.write_text("hvs.expired-during-the-outage")
        until(lambda: "Vault is sealed" in cluster.output(), "the node waits for Vault")
        vault(["operator", "unseal", unseal_key])
        until(lambda: "renew token_file" in cluster.output(), "the node waits for a valid token")
        token.write_text(Path(settings["token_file"]).read_text())
        cluster.wait_ready()
        s3 = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert s3.put("/bucket").status == s3.put("/bucket/k", b"ledger").status == 200
        assert "died" not in cluster.output()
    finally:
        cluster.close()
        vault(["operator", "unseal", unseal_key])


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"key_id": "other:vault:v1:AAAA"}, "is valid, but its policy lacks update"),
        ({"key_id": "objstore:vault:v1:AAAA"}, "did not encrypt this value"),
        ({"key_id": "vault:v1:AAAA"}, "must have the form"),
        ({"token_file": "/dev/null"}, "contains only the token"),
        ({"url": "vault.example"}, "an https:// or http:// address"),
    ],
)
def test_a_secret_that_cannot_be_decrypted_stops_the_start(settings, changes, message):
    with pytest.raises(ConfigError, match=message):
        filter_factory({}, **settings | changes)
