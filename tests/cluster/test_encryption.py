"""Server-side encryption in a new cluster: what reaches its drives and logs, and what the Swift API does with it."""

import json
import os
import stat
from base64 import b64decode
from urllib.parse import quote

import pytest

from tests.s3.client import Client
from tests.s3.encryption import KEY, KEY_ID, MODES, OURS, SSE, VERSIONING, default, set_default, to_read
from tests.s3.signing import Signer
from tests.s3.uploads import Upload
from tests.support.cluster import Cluster, until
from tests.support.encryption import add_named_keys

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SECRET, CONTROL = b"the-secret-text-", b"the-public-text-"
TAGGING = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1, reads_drives=True)
    add_named_keys(cluster, MODES["sse-kms"][KEY_ID])
    cluster.configure("filter:proxy-logging", "access_log_headers", "yes")
    cluster.configure("DEFAULT", "trusted_gateways", "127.0.0.1")
    with cluster:
        yield cluster


@pytest.fixture
def s3(cluster):
    client = Client(cluster.address, Signer("admin:admin", cluster.key()))
    assert client.put("/bucket").status == 200
    return client


def stored_bytes(cluster):
    """Returns the contents and extended attributes of every file on the drives."""
    files = [path for path in cluster.directory.nodes.rglob("*") if path.is_file()]
    return b"".join(
        path.read_bytes() + b"".join(os.getxattr(path, name) for name in os.listxattr(path)) for path in files
    )


def test_drives_and_logs_hold_no_plaintext_and_no_customer_key(cluster, s3):
    meta = {"x-amz-meta-note": SECRET.decode()}
    s3.put("/bucket/control", CONTROL)
    for is_versioned in (False, True):
        if is_versioned:
            s3.put("/bucket?versioning", VERSIONING)
        for mode in ("sse-s3", "sse-kms", "sse-c"):
            for size in (1, 10_000):
                assert s3.put(f"/bucket/{mode}-{size}", SECRET * size, MODES[mode] | meta).status == 200
                assert s3.put(f"/bucket/{mode}-{size}?tagging", TAGGING).status == 200
            upload = Upload(s3, f"/bucket/{mode}-parts", MODES[mode] | meta)
            assert upload.put(1, SECRET * 10_000, to_read(MODES[mode])).status == upload.complete().status == 200
    assert s3.get("/bucket/sse-c-parts", OURS, versionId="null").body == SECRET * 10_000
    signed = s3.url("GET", "/bucket/sse-c-1?" + "&".join(f"{name}={quote(OURS[name], safe='')}" for name in OURS))
    assert s3.send("GET", signed).body == SECRET

    # The bucket's default covers the Swift API, including the segments of its large objects.
    assert set_default(s3, "/bucket", default("AES256")).status == 200
    note = {"X-Object-Meta-Note": SECRET.decode()}
    assert cluster.request("PUT", "/bucket/swift", SECRET, note)[0] == 201
    assert cluster.request("POST", "/bucket/swift", headers=note)[0] == 202
    assert (
        cluster.request("PUT", "/bucket_segments")[0] == cluster.request("PUT", "/bucket_segments/1", SECRET)[0] == 201
    )
    manifest = json.dumps([{"path": "/bucket_segments/1"}]).encode()
    assert cluster.request("PUT", "/bucket/large", manifest, query="?multipart-manifest=put")[0] == 201
    for name in ("swift", "large"):
        read = s3.get(f"/bucket/{name}")
        assert (read.body, read.headers[SSE]) == (SECRET, "AES256")

    cluster.stop()
    stored, logs = stored_bytes(cluster), cluster.logs()
    assert CONTROL in stored and SECRET not in stored
    assert b64decode(OURS[KEY]) not in stored and OURS[KEY].encode() not in stored
    assert "Customer-Algorithm" in logs and OURS[KEY][:12] not in logs
    assert stat.S_IMODE((cluster.directory.etc / "keymaster.conf").stat().st_mode) == 0o600


def test_replaced_and_archived_metadata_stays_encrypted(cluster, s3):
    note = {"X-Object-Meta-Note": SECRET.decode()}
    for bucket in ("/versioned", "/later"):
        s3.put(bucket)
    s3.put("/versioned?versioning", VERSIONING)
    for bucket in ("/bucket", "/versioned"):
        for mode in ("sse-s3", "sse-kms", "sse-c"):
            s3.put(f"{bucket}/{mode}", SECRET, MODES[mode])
            assert cluster.request("POST", f"{bucket}/{mode}", headers=note)[0] == 202
            read = s3.get(f"{bucket}/{mode}", to_read(MODES[mode]))
            assert (read.body, read.headers["x-amz-meta-note"]) == (SECRET, SECRET.decode())
    s3.put("/bucket/plain", b"body")
    assert cluster.request("POST", "/bucket/plain", headers={"X-Object-Meta-Note": CONTROL.decode()})[0] == 202
    assert cluster.request("POST", "/bucket/missing", headers=note)[0] == 404

    # This object is older than its bucket's default, so only its metadata is encrypted when it becomes a version.
    s3.put("/later/k", b"old")
    set_default(s3, "/later", default("AES256"))
    assert cluster.request("POST", "/later/k", headers=note)[0] == 202
    s3.put("/later/encrypted", SECRET)
    s3.put("/later?versioning", VERSIONING)
    assert s3.put("/later/encrypted", b"new").status == 200
    assert s3.get("/later/encrypted", versionId="null").body == SECRET
    assert s3.put("/later/k", b"new").status == 200
    read = s3.get("/later/k", versionId="null")
    assert (read.body, read.headers["x-amz-meta-note"], SSE in read.headers) == (b"old", SECRET.decode(), False)

    cluster.stop()
    stored = stored_bytes(cluster)
    assert CONTROL in stored and SECRET not in stored and b"sealed" not in stored.lower()


def test_the_swift_api_cannot_read_the_body_of_an_sse_c_object(cluster, s3):
    s3.put("/bucket/single", SECRET, OURS)
    upload = Upload(s3, "/bucket/parts", OURS)
    upload.put(1, SECRET, OURS)
    upload.complete()
    for name in ("single", "parts"):
        cluster.request("PUT", "/bucket/link", headers={"X-Symlink-Target": f"bucket/{name}"})
        for path in (f"/bucket/{name}", "/bucket/link"):
            status, _, body = cluster.request("GET", path)
            assert status == 400 and b"SSE-C" in body
        assert cluster.request("COPY", f"/bucket/{name}", headers={"Destination": "bucket/copy"})[0] == 400
        assert cluster.request("HEAD", f"/bucket/{name}")[1]["content-length"] == str(len(SECRET))
        assert cluster.request("DELETE", f"/bucket/{name}")[0] == 204


def test_an_sse_c_object_with_nested_manifests_is_read(cluster, s3):
    cluster.configure("filter:s3api", "min_segment_size", 1)
    cluster.reload()
    upload, parts = Upload(s3, "/bucket/k", OURS), [b"%03d" % number for number in range(1, 131)]
    for number, body in enumerate(parts, start=1):
        upload.put(number, body, OURS)
    assert upload.complete().status == 200
    assert (s3.get("/bucket/k", OURS).body, s3.get("/bucket/k", OURS, partNumber=130).body) == (b"".join(parts), b"130")
    assert s3.get("/bucket/k").code == "InvalidRequest"


def test_customer_keys_from_other_machines_need_https(cluster, s3):
    remote = {**OURS, "x-forwarded-for": "192.0.2.7"}
    refused = s3.put("/bucket/k", SECRET, remote)
    assert refused.code == "InvalidArgument" and b"HTTPS" in refused.body
    assert s3.put("/bucket/k", SECRET, {**remote, "x-forwarded-proto": "https"}).status == 200
    cluster.configure("filter:s3api", "allow_sse_c_over_http", "yes")
    cluster.reload()
    assert s3.get("/bucket/k", remote).body == SECRET


def test_rotation_keeps_old_objects_readable_and_a_copy_moves_them_to_the_new_secret(cluster, s3):
    for name in ("moved", "left"):
        s3.put(f"/bucket/{name}", SECRET, {SSE: "AES256"})
    file = cluster.directory.etc / "keymaster.conf"
    add_named_keys(cluster, "2027")
    file.write_text(file.read_text() + "active_root_secret_id = 2027\n")
    cluster.reload()
    assert s3.put("/bucket/moved", b"", {"x-amz-copy-source": "/bucket/moved", SSE: "AES256"}).status == 200
    file.write_text(file.read_text().replace("encryption_root_secret =", "# removed ="))
    cluster.reload()
    assert (s3.get("/bucket/moved").body, s3.get("/bucket/left").status) == (SECRET, 500)


def test_a_cluster_that_encrypts_everything_reports_it(cluster, s3):
    s3.put("/bucket/before", CONTROL)
    cluster.configure("filter:encryption", "encrypt", "all")
    cluster.reload()
    assert s3.get("/bucket?encryption").texts("Rule/*/SSEAlgorithm") == ["AES256"]
    for body in (b"", SECRET):
        assert s3.put("/bucket/k", body).headers[SSE] == s3.get("/bucket/k").headers[SSE] == "AES256"
    assert SSE not in s3.get("/bucket/before").headers


@pytest.mark.parametrize("how", ["disabled", "missing"])
def test_a_proxy_that_cannot_encrypt_refuses_writes_that_ask_for_it(cluster, s3, how):
    s3.put("/other")
    assert set_default(s3, "/bucket", default("AES256")).status == 200
    if how == "disabled":
        cluster.configure("filter:encryption", "disable_encryption", "yes")
    else:
        names = [name for name in cluster.setting("pipeline:main", "pipeline").split() if name != "encryption"]
        cluster.configure("pipeline:main", "pipeline", " ".join(names))
    cluster.reload()
    for headers in (MODES["sse-s3"], MODES["sse-kms"], OURS):
        assert s3.put("/other/k", SECRET, headers).code == "NotImplemented"
    assert set_default(s3, "/other", default("AES256")).code == "NotImplemented"
    assert s3.put("/bucket/k", SECRET).status == cluster.request("PUT", "/bucket/k", SECRET)[0] == 501
    assert s3.put("/other/k", CONTROL).status == 200
    assert SECRET not in stored_bytes(cluster)


def test_container_sync_sends_decrypted_objects_and_skips_sse_c(tmp_path):
    cluster = Cluster(tmp_path / "cluster", nodes=1, replicas=1).init()
    realms = f"[realm]\nkey = realm-key\ncluster_here = {cluster.endpoint}/v1/\n"
    (cluster.directory.etc / "container-sync-realms.conf").write_text(realms)
    cluster.configure("container-sync", "interval", 1, kind="container")
    with cluster:
        s3 = Client(cluster.address, Signer("admin:admin", cluster.key()))
        secret = {"X-Container-Sync-Key": "secret"}
        cluster.request("PUT", "/far", headers=secret)
        cluster.request("PUT", "/near", headers={**secret, "X-Container-Sync-To": "//realm/here/AUTH_admin/far"})
        assert s3.put("/near/customer", SECRET, OURS).status == s3.put("/near/k", SECRET, {SSE: "AES256"}).status == 200
        until(lambda: s3.get("/far/k").body == SECRET, "the object is synced", 120)
        until(lambda: "(SSE-C)" in cluster.logs(), "the skipped object is logged")
        assert s3.keys("/far") == ["k"]
