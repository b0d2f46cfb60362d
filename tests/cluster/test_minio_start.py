"""MinIO's command line and variables. A test with the parameter `minio` runs against MinIO too, and states where the
two differ on purpose."""

import base64
import email.utils
import hmac
import http.client
import json
import shutil
import socket
import ssl
import subprocess
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from tests.clients import tools
from tests.clients.machine import MC
from tests.support.certificates import make_authority
from tests.support.cluster import objstore, until
from tests.support.events import Webhook, notification, queue_rule, summary
from tests.support.minio_start import BOTH, DEFAULT_KEYS, Container, quietly
from tests.support.ports import PortBlock

pytestmark = pytest.mark.cluster
KEYS = ("root", "a root's password")
ROOT = dict(zip(("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), KEYS, strict=True))
ORIGIN = "https://app.example"
ARN = "arn:minio:sqs::PRIMARY:webhook"


@pytest.fixture(params=BOTH)
def container(request, tmp_path):
    with Container(request.param, tmp_path) as found:
        yield found


@pytest.fixture
def ours(tmp_path):
    with Container("objstore", tmp_path) as found:
        yield found


@pytest.fixture(scope="module", params=BOTH)
def plain(request, tmp_path_factory):
    """A server with the default keys and no other variable, on a drive with the folder `photos`."""
    folder = tmp_path_factory.mktemp("plain")
    (folder / "data/photos").mkdir(parents=True)
    with Container(request.param, folder) as found, found.running("server", folder / "data"):
        yield found


def preflight(container, target, origin=ORIGIN):
    asked = {"Origin": origin, "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "content-type"}
    return container.client().ask("OPTIONS", target, headers=asked).headers


def test_the_default_keys_work_with_a_warning_and_a_folder_is_a_bucket(plain):
    assert plain.client(*DEFAULT_KEYS).get("/").texts("Buckets/Bucket/Name") == ["photos"]
    until(lambda: "MINIO_ROOT_PASSWORD" in plain.output, "the warning")
    assert plain.client().get("/minio/health/live").status == 200
    console = replace(plain.client(), address=("127.0.0.1", plain.console_port))
    until(lambda: quietly(lambda: console.get("/").status == 200), "the console")


@pytest.mark.long
def test_a_folder_becomes_a_bucket_only_once(ours, tmp_path):
    words, root = ("server", tmp_path / "d{1...2}"), ours.client(*DEFAULT_KEYS)
    (tmp_path / "d1/photos").mkdir(parents=True)
    with ours.running(*words):
        assert root.delete("/photos").status == 204
        ours.process.kill()
    new_container(tmp_path)
    (tmp_path / "d2/later").mkdir()
    with ours.running(*words):
        assert root.get("/").texts("Buckets/Bucket/Name") == ["later"]


def test_health_checks_work_on_the_consoles_port(plain):
    console = replace(plain.client(), address=("127.0.0.1", plain.console_port))
    until(lambda: quietly(lambda: console.get("/minio/health/live").status == 200), "the console")
    for path in ("/minio/index.html", "/minio/health/ready", "/minio/health/cluster"):
        expected = 301 if (plain.store, path) == ("minio", "/minio/index.html") else 200  # curl --fail accepts both.
        assert [console.ask(method, path).status for method in ("GET", "HEAD")] == [expected] * 2, path
    # MinIO's console sends its front page for every path.
    assert console.get("/minio/admin/v3/info").status == (200 if plain.store == "minio" else 404)


@pytest.mark.long
def test_a_comment_in_the_env_file_is_part_of_the_password(container, tmp_path):
    (tmp_path / "env").write_text("MINIO_ROOT_USER=root\nMINIO_ROOT_PASSWORD=planted-password # change this\n")
    with container.running("server", tmp_path / "data", MINIO_CONFIG_ENV_FILE=tmp_path / "env"):
        assert container.client("root", "planted-password # change this").get("/").status == 200
        assert container.client("root", "planted-password").get("/").status == 403
    assert container.output.count("line 2: the # and the text after it") == (container.store == "objstore")
    assert "planted-password" not in container.output


@pytest.mark.parametrize("target", ["/photos/a", "/missing", "/"])
def test_every_origin_may_send_requests(plain, target):
    headers = preflight(plain, target)
    assert "PUT" in headers["access-control-allow-methods"]
    assert headers["access-control-allow-headers"].lower() == "content-type"
    # MinIO lets every page send cookies. Here, that needs a named origin or a signature.
    expected = (ORIGIN, "true") if plain.store == "minio" else ("*", None)
    assert (headers["access-control-allow-origin"], headers.get("access-control-allow-credentials")) == expected
    for client in plain.client(*DEFAULT_KEYS), plain.client("minioadmin", "a wrong secret"):
        headers = client.get(target, {"Origin": ORIGIN}).headers
        assert headers["access-control-allow-origin"] == ORIGIN
        assert "etag" in headers["access-control-expose-headers"].lower()


def test_other_defaults_are_minios(plain):
    root = plain.client(*DEFAULT_KEYS)
    assert root.put("/photos").code == "BucketAlreadyOwnedByYou"
    assert root.put("/photos/own", headers={"x-amz-acl": "public-read"}).status == 200
    assert plain.client().get("/photos/own").status == 403
    assert replace(root, host="minio.localhost").get("/").texts("Buckets/Bucket/Name") == ["photos"]
    assert root.send("GET", "/photos/", headers=header_v2(root, "/photos/")).status == 200


def header_v2(client, path):
    date = email.utils.formatdate(usegmt=True)
    digest = hmac.digest(client.signer.secret.encode(), f"GET\n\n\n{date}\n{path}".encode(), "sha1")
    return {"Date": date, "Authorization": f"AWS {client.signer.access}:{base64.b64encode(digest).decode()}"}


@pytest.mark.long
def test_mc_ready_succeeds(plain):
    environ = plain.environ | {"MC_HOST_local": plain.url, "MC_UPDATE": "off"}
    command = [tools.from_conda_forge("mc", MC), "ready", "local"]
    assert "is ready" in subprocess.run(command, env=environ, capture_output=True, text=True, timeout=60).stdout


@pytest.mark.long
def test_the_rules_of_a_bucket_replace_the_default_origins(ours):
    rule = "<CORSRule><AllowedOrigin>https://own.example</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>"
    with ours.running("server", ours.folder / "data", MINIO_DEFAULT_BUCKETS="photos"):
        root = ours.client(*DEFAULT_KEYS)
        assert root.put("/photos?cors", f"<CORSConfiguration>{rule}</CORSConfiguration>".encode()).status == 200
        assert "access-control-allow-origin" not in preflight(ours, "/photos/a")
        assert "access-control-allow-origin" not in root.get("/photos", {"Origin": ORIGIN}).headers
        assert root.delete("/photos?cors").status == 204
        assert preflight(ours, "/photos/a")["access-control-allow-origin"] == "*"


@pytest.mark.long
def test_variables_apply_until_a_start_omits_them_unless_they_protect(container, tmp_path):
    (tmp_path / "password").write_text(f"{KEYS[1]}\n")
    (tmp_path / "env").write_text('# The site\nexport MINIO_DOMAIN="s3.test"\n')
    with Webhook() as hook:
        variables = {
            "MINIO_VOLUMES": tmp_path / "data",
            "MINIO_ROOT_USER": KEYS[0],
            "MINIO_ROOT_PASSWORD": "",
            "MINIO_ROOT_PASSWORD_FILE": tmp_path / "password",
            "MINIO_CONFIG_ENV_FILE": tmp_path / "env",
            "MINIO_SITE_REGION": "eu-test-1",
            "MINIO_API_CORS_ALLOW_ORIGIN": "https://*.example",
            "MINIO_BROWSER": "off",
            "MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY": "on",
            "MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY": f"{hook.url}/events",
            "MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_PRIMARY": "planted-token",
        }
        with container.running("server", **variables):
            root = container.client(*KEYS, region="eu-test-1")
            assert root.put("/photos").status == 200
            assert root.get("/photos?location").xml.text == "eu-test-1"
            rule = notification(queue_rule(ARN, ["s3:ObjectCreated:*"]))
            assert root.put("/photos?notification", rule).status == 200
            assert replace(root, host="photos.s3.test").put("/in/a%20b", b"content").status == 200
            until(lambda: summary(hook.records) == [("s3:ObjectCreated:Put", "in%2Fa+b")], "the event")
            assert (hook.messages[-1]["EventName"], hook.messages[-1]["Key"]) == (
                "s3:ObjectCreated:Put",
                "photos/in/a b",
            )
            assert (hook.requests[-1][0], hook.requests[-1][1]["Authorization"]) == ("/events", "Bearer planted-token")
            headers = preflight(container, "/photos/a")
            assert (headers["access-control-allow-origin"], headers["access-control-allow-credentials"]) == (
                ORIGIN,
                "true",
            )
            assert "access-control-allow-origin" not in preflight(container, "/photos/a", "https://other.test")
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection(("127.0.0.1", container.console_port))
        assert "planted-token" not in container.output and KEYS[1] not in container.output

    with container.running("server", tmp_path / "data", MINIO_ROOT_USER="other", MINIO_ROOT_PASSWORD="new password"):
        root = container.client("other", "new password")
        assert root.get("/photos/in/a%20b").body == b"content"
        assert container.client(*KEYS).get("/photos/a").status == 403
        assert not root.get("/photos?location").xml.text
        is_kept = container.store == "objstore"
        assert ("access-control-allow-origin" in preflight(container, "/photos/a", "https://other.test")) != is_kept
        assert root.put("/photos?notification", rule).status == (200 if is_kept else 400)


@pytest.mark.long
def test_an_audit_webhook_receives_the_requests(container, tmp_path):
    with Webhook() as hook:
        variables = {"MINIO_AUDIT_WEBHOOK_ENABLE": "on", "MINIO_AUDIT_WEBHOOK_ENDPOINT": hook.url}
        with container.running("server", tmp_path / "data", MINIO_AUDIT_WEBHOOK_AUTH_TOKEN="Bearer t", **variables):
            assert container.client(*DEFAULT_KEYS).put("/audited").status == 200
            # The records have objstore's fields instead of MinIO's.
            until(lambda: "audited" in str([hook.messages, hook.audit_records]), "the record")
            assert hook.requests[-1][1]["Authorization"] == "Bearer t"
            assert "no effect" not in container.output


@pytest.mark.long
def test_four_drives_survive_a_failed_one_new_containers_and_a_new_password(container, tmp_path):
    words, body = ("server", tmp_path / "d{1...4}"), bytes(range(256)) * 16384
    root = container.client(*KEYS)
    with container.running(*words, **ROOT):
        assert root.put("/photos").status == 200
        assert root.put("/photos/a", body).status == 200
    sizes = [sum(file.stat().st_blocks * 512 for file in (tmp_path / f"d{n}").rglob("*")) for n in (2, 3, 4)]
    assert all(len(body) / 2 <= size < len(body) for size in sizes)

    new_container(tmp_path)
    with container.running(*words, **ROOT):
        (tmp_path / "d1").rename(tmp_path / "unplugged")
        assert root.get("/photos/a").body == body
        assert root.put("/photos/b", b"second").status == 200
        if container.store == "objstore":
            assert objstore("config", "set", tmp_path / "d2", "location=eu-test-1")[0] == 0

    new_container(tmp_path)
    shutil.rmtree(tmp_path / "d1", ignore_errors=True)
    (tmp_path / "unplugged").rename(tmp_path / "d1")
    with container.running(*words, **ROOT | {"MINIO_ROOT_PASSWORD": "new password"}):
        root = container.client(KEYS[0], "new password")
        assert (root.get("/photos/a").body, root.get("/photos/b").body) == (body, b"second")
        assert container.store == "minio" or root.get("/photos?location").xml.text == "eu-test-1"

    for number in range(1, 5):
        shutil.rmtree(tmp_path / f"d{number}")
    with container.running(*words, **ROOT):
        assert container.client(*KEYS).get("/photos").code == "NoSuchBucket"


def new_container(home):
    """Removes what the server has stored outside its drives."""
    shutil.rmtree(home / ".local", ignore_errors=True)


@pytest.mark.long
def test_a_certs_dir_turns_on_https_and_the_logs_can_be_json(container, tmp_path):
    authority, certs = make_authority(tmp_path), tmp_path / "certs"
    certs.mkdir()
    certificate, mark, key = Path(authority.issue("127.0.0.1")).read_text().partition("-----BEGIN PRIVATE")
    (certs / "public.crt").write_text(certificate)
    (certs / "private.key").write_text(mark + key)

    def is_ready():
        context = ssl.create_default_context(cafile=authority.ca_file)
        with closing(http.client.HTTPSConnection(*container.address, context=context, timeout=60)) as connection:
            connection.request("GET", "/minio/health/cluster")
            return connection.getresponse().status == 200

    words = ("--certs-dir", certs, "server", "--json", "--quiet", tmp_path / "data")
    with container.running(*words, is_ready=is_ready, **ROOT):
        pass
    assert all(json.loads(line) for line in container.output.splitlines())
    assert container.store == "minio" or "https://" not in container.output  # MinIO ignores --quiet beside --json.
    shutil.rmtree(certs)
    if container.store == "objstore":
        code, output = container.fails("server", tmp_path / "data", **ROOT)
        assert code == 78 and "OBJSTORE_NO_TLS=true" in output
    with container.running("server", tmp_path / "data", **ROOT, OBJSTORE_NO_TLS="true"):
        assert container.client(*KEYS).get("/").status == 200


@pytest.mark.long
def test_the_images_commands_find_the_directory_and_default_buckets_get_their_policies(ours, tmp_path):
    (tmp_path / "data").mkdir()
    image = {"OBJSTORE_CLUSTER": str(tmp_path / "data")}
    variables = {
        "MINIO_DEFAULT_BUCKETS": "own,site,inbox:upload,open:public,pages:download",
        "OBJSTORE_BUCKETS": "site:public",
        "MINIO_SERVER_URL": "https://s3.example",
        "MINIO_COMPRESSION_ENABLE": "on",
    }
    with ours.running("minio", "server", tmp_path / "data{1...2}", **image, **variables):
        assert objstore("ready", "--readable", environ=image)[0] == 0
        assert objstore("ls", environ=image)[1].split() == ["inbox", "open", "own", "pages", "site"]
        found = {}
        for name in ("own", "site", "inbox", "open", "pages"):
            assert ours.client(*DEFAULT_KEYS).put(f"/{name}/a").status == 200
            found[name] = ours.client().get(f"/{name}/a").status, ours.client().put(f"/{name}/b").status
        assert found.pop("pages") == found["site"]
        assert found == {"own": (403, 403), "site": (200, 403), "inbox": (403, 200), "open": (200, 200)}
        console = replace(ours.client(), address=("127.0.0.1", ours.console_port))
        storage = json.loads(console.get("/api/v1/storage").body)
        assert (storage["endpoint"], storage["forwards"], storage["is_port_mapped"]) == (
            "https://s3.example",
            True,
            False,
        )
    assert ours.output.count("MINIO_COMPRESSION_ENABLE") == 1
    assert "/own/a" not in ours.output


@pytest.mark.long
def test_a_drive_that_minio_has_written_is_refused_and_stays_usable_for_it(tmp_path):
    def snapshot():
        return {path: path.lstat().st_ctime_ns for path in (drive, *drive.rglob("*"))}

    drive = tmp_path / "data"
    with Container("minio", tmp_path) as minio, Container("objstore", tmp_path) as new:
        root = minio.client(*DEFAULT_KEYS)
        with minio.running("server", drive):
            assert (root.put("/photos").status, root.put("/photos/a", b"content").status) == (200, 200)
        before = snapshot()
        with pytest.raises(AssertionError, match="OBJSTORE_IMPORT_MINIO=true"), new.running("server", drive):
            pass
        with new.running("server", tmp_path / "new", OBJSTORE_CLUSTER=drive):
            pass
        assert snapshot() == before
        with minio.running("server", drive):
            assert root.get("/photos/a").body == b"content"


@pytest.mark.long
def test_the_first_token_makes_the_variables_settings_of_the_cluster(ours, tmp_path):
    drive, ports = tmp_path / "data", PortBlock()
    try:
        with ours.running("server", drive, MINIO_REGION="eu-west-1"):
            token = "node", "token", "--cluster", drive, "--ip", "127.0.0.2", "--agent-port", ports.first
            assert "s3api.location, s3api.minio_defaults" in objstore(*token, "--dry-run")[1]
            assert objstore(*token, "--yes")[0] == 0
            config = read_record(ClusterDirectory.named(drive)).config
            assert [config.value(f"s3api.{name}") for name in ("location", "minio_defaults")] == ["eu-west-1", "yes"]
        with ours.running("server", drive, MINIO_REGION="eu-west-1"):
            assert "overrides" not in ours.output
    finally:
        ports.release()
