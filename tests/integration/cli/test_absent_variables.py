"""What a start of `objstore server` keeps from earlier ones, such as the effect of a variable. No server runs."""

import hmac
import os

import pytest

from objstore.admin.configuration.catalog import NodeCatalog
from objstore.admin.configuration.ini_edits import IniDraft
from objstore.admin.node.drive_keeper import directory_secrets
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.user_file import UserFile
from objstore.cli.cluster.options import derived_secret
from objstore.cli.cluster.options.peers import SECRET_VARIABLE, given_secret
from objstore.cli.minio import folder_buckets
from objstore.cli.terminal import Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation import secret
from objstore.cluster.local.servers import scan_servers
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair, cluster_key
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from tests.support.certificates import make_authority
from tests.support.cluster import objstore
from tests.support.ports import PortBlock

AUDIT = {"MINIO_AUDIT_WEBHOOK_ENABLE": "on", "MINIO_AUDIT_WEBHOOK_ENDPOINT": "http://127.0.0.1:1/audit"}


class Store:
    """start() runs `objstore server` up to the point at which it would open its sockets."""

    def __init__(self, home, port):
        self.home, self.options, self.port = home, {}, port
        self.environ = {"HOME": str(home), "OBJSTORE_LOG": "files", "OBJSTORE_PART_POWER": "3"}
        self.environ |= {"OBJSTORE_BIND": "127.0.0.1", "OBJSTORE_PORT": str(port), "OBJSTORE_NODE_PORT": str(port + 10)}

    @property
    def directory(self):
        return ClusterDirectory.named(self.home / "data")

    def supervise(self, directory, outcome, **options):
        self.options = options
        return 0

    def start(self, *words, code=0, **variables):
        found, _, error = objstore("server", self.home / "data", *words, environ=self.environ | variables)
        assert found == code, error
        return error

    def setting(self, name):
        node = NodeCatalog(self.directory, IniDraft())
        return node.value(node.places(name)[0].place)

    def server(self, role):
        return next(each for each in scan_servers(self.directory) if each.role == role)


@pytest.fixture
def store(tmp_path, monkeypatch):
    ports = PortBlock()
    found = Store(tmp_path, ports.first)
    monkeypatch.setattr("objstore.cli.cluster.up.supervise", found.supervise)
    monkeypatch.setattr("objstore.runtime.net.client_tls.trust_also", lambda text: None)
    yield found
    ports.release()


def test_encryption_origins_and_the_audit_log_last_until_a_value_ends_them(store):
    names = "encryption.encrypt", "s3api.default_cors_origins", "objstore.audit_target"
    store.start(MINIO_KMS_AUTO_ENCRYPTION="on", MINIO_API_CORS_ALLOW_ORIGIN="https://a.test", **AUDIT)
    for _ in range(2):
        store.start()
        assert [store.setting(name) for name in names] == ["all", "https://a.test", "audit-_"]
    store.start(MINIO_KMS_AUTO_ENCRYPTION="off", MINIO_API_CORS_ALLOW_ORIGIN="*", MINIO_AUDIT_WEBHOOK_ENABLE="off")
    assert [store.setting(name) for name in names] == ["requested", "*", None]


def test_the_console_stays_off_and_the_api_on_loopback(store):
    store.start(MINIO_BROWSER="off", MINIO_ADDRESS=f"127.0.0.1:{store.port}")
    assert "stays on 127.0.0.1" in store.start(OBJSTORE_BIND="0.0.0.0")
    assert (store.options["has_console"], store.server("proxy-server").address[0]) == (False, "127.0.0.1")
    store.start(MINIO_BROWSER="on", MINIO_ADDRESS=f"127.0.0.2:{store.port}")
    store.start(OBJSTORE_BIND="")
    assert (store.options["has_console"], store.server("proxy-server").address[0]) == (True, "127.0.0.2")


def test_https_ends_only_on_request(store, tmp_path):
    certs = tmp_path / "certs"
    certs.mkdir()
    pair = make_authority(tmp_path).issue("127.0.0.1")
    for name in ("public.crt", "private.key"):
        os.link(pair, certs / name)
    store.start("--certs-dir", certs)
    store.start()
    assert store.server("proxy-server").settings.cert_file == str(certs / "public.crt")
    certs.rename(tmp_path / "gone")
    assert "OBJSTORE_NO_TLS=true" in store.start("--certs-dir", certs, code=78)
    store.start(OBJSTORE_NO_TLS="true")
    assert store.server("proxy-server").settings.cert_file == ""


def test_a_claim_does_not_take_over_from_a_lost_role_policy(store):
    provider = {
        "MINIO_IDENTITY_OPENID_CONFIG_URL": "https://login.test/.well-known/openid-configuration",
        "MINIO_IDENTITY_OPENID_CLIENT_ID": "store",
    }
    store.start(**provider, MINIO_IDENTITY_OPENID_ROLE_POLICY="readonly")
    assert "MINIO_IDENTITY_OPENID_ROLE_POLICY" in store.start(**provider, code=78)
    store.start(**provider, MINIO_IDENTITY_OPENID_CLAIM_NAME="policy")


def test_only_a_new_folder_becomes_a_bucket(store, monkeypatch):
    created = []
    monkeypatch.setattr(folder_buckets, "create_bucket", lambda bucket, *_: created.append(bucket.name))
    for name in ("photos", "later"):
        (store.home / "data" / name).mkdir(parents=True)
        store.start()
        for step in store.options["start_steps"]:
            step.run(store.directory, None)
    assert created == ["photos", "later"]


@pytest.mark.parametrize("value", ["no name", "key:c2hvcnQ=", "key:not base64"])
def test_an_invalid_sealing_key_is_refused_without_being_shown(store, value):
    error = store.start(MINIO_KMS_SECRET_KEY=value, code=2)
    assert "expected NAME:KEY" in error and value not in error and not (store.home / "data").exists()


def test_root_keys_replace_only_a_cluster_secret_that_came_from_them_and_that_one_seals_nothing(tmp_path, monkeypatch):
    monkeypatch.setattr(secret, "_COST", 2)
    directory = ClusterDirectory(tmp_path)
    directory.etc.mkdir()

    def start(password, **environ):
        pair = KeyPair.chosen("root", "admin:owner", password)
        with derived_secret.applied(directory, pair, Terminal(None, None, environ)) as terminal:
            if text := given_secret(terminal.environ):
                secret.store_key(directory.etc, secret.PeerKey.derive(text), Fs())
        return secret.read_key(directory.etc), [each.kind for each in directory_secrets(directory)]

    first, second = start("first password"), start("second password")
    assert first[0] != second[0] and first[1] == second[1] == []
    own = start("second password", **{SECRET_VARIABLE: "a secret of the operator's"})
    assert start("second password") == own == (secret.PeerKey.derive("a secret of the operator's"), ["peers"])


@pytest.mark.parametrize("has_own_key", [False, pytest.param(True, marks=pytest.mark.long)])
def test_an_upgrade_leaves_no_fast_hash_of_the_root_password(store, has_own_key):
    root = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": "a password"}
    store.start(**root)
    directory, text = store.directory, b"objstore key of the owner\0root\0a password"

    def users():
        return UserFile.open(directory.proxy_conf, Fs())

    new = users().find("admin", "owner").key
    fast = hmac.digest(cluster_key(load_cluster(directory.etc).secrets), text, "sha256").hex()[:32]
    users().change_key("admin", "owner", "its-own-key" if has_own_key else fast)
    AccessKeyFile.open(directory, Fs()).put(KeyPair.chosen("root", "admin:owner", "a password"))
    store.start(**root)
    assert users().find("admin", "owner").key == ("its-own-key" if has_own_key else new)
    assert "a%20password" not in directory.proxy_conf.read_text()
