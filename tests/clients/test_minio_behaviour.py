"""Policies and keys that were written for MinIO, with real clients against MinIO and a new `objstore server`."""

import base64
import hashlib
import http.client
import itertools
import json
import os
import subprocess
from contextlib import closing, contextmanager

import pytest

from tests.clients.test_import_identities import Store, secret_of
from tests.s3.forms import post, signed_fields
from tests.support.cluster import objstore, until
from tests.support.iam import allow, deny, policy
from tests.support.importing import KEY, ok
from tests.support.minio_policies import ACCEPTED, REFUSED
from tests.support.minio_start import Container, quietly
from tests.support.packages import programs
from tests.support.ports import PortBlock

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": KEY}
S3 = "arn:aws:s3:::"
_numbers = itertools.count()


@pytest.fixture(scope="module", params=["minio", "objstore"])
def kind(request):
    return request.param


@pytest.fixture(scope="module")
def store(kind, tmp_path_factory):
    folder = tmp_path_factory.mktemp(kind)
    with Container(kind, folder) as container, container.running("server", folder / "data", **ROOT):
        yield Store(container.address, "root", folder / "mc")


@pytest.fixture
def bucket(store):
    name = f"bucket-{next(_numbers)}"
    ok(store.client().put(f"/{name}"))
    return name


def user(store, *statements):
    name = f"user-{next(_numbers)}"
    store.add_policy(name, *statements)
    store.add_user(name, name)
    return name


def client_environ(home, variables):
    return {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true", "NO_PROXY": "*", **variables}


# Policies


def test_put_object_covers_canned_acls_and_tags(store, bucket):
    app = store.client(user(store, allow(["s3:PutObject", "s3:GetObject"], [f"{S3}{bucket}/*"])))
    for acl in ("private", "public-read", "bucket-owner-full-control"):
        ok(app.put(f"/{bucket}/a", b"x", {"x-amz-acl": acl, "x-amz-tagging": "k=v"}))
        ok(app.put(f"/{bucket}/b", b"", {"x-amz-acl": acl, "x-amz-copy-source": f"{bucket}/a"}))
        ok(app.ask("POST", f"/{bucket}/c?uploads", headers={"x-amz-acl": acl, "x-amz-tagging": "k=v"}))
        assert ok(store.client().get(f"/{bucket}/a?acl")).texts("*/Grant/Permission") == ["FULL_CONTROL"]
    ok(post(app, f"/{bucket}", signed_fields(app.signer, f"/{bucket}", {"key": "d", "acl": "private"})))
    assert ok(store.client().get(f"/{bucket}/b?tagging")).texts("TagSet/Tag/Value") == ["v"]
    assert (
        app.get(f"/{bucket}/a?tagging").status
        == app.put(f"/{bucket}/a?acl", b"", {"x-amz-acl": "private"}).status
        == 403
    )


def test_a_user_who_may_list_the_top_and_one_folder_finds_the_bucket(store, bucket):
    condition = {"StringEquals": {"s3:prefix": ["", "home/"], "s3:delimiter": ["/"]}}
    app = store.client(user(store, allow(["s3:ListBucket"], [S3 + bucket], Condition=condition)))
    assert ok(app.get("/")).texts("Buckets/Bucket/Name") == [bucket]


def test_a_deny_of_a_forced_deletion_leaves_the_plain_one(store, bucket):
    app = store.client(user(store, allow(["s3:*"], [f"{S3}*"]), deny(["s3:ForceDeleteBucket"], [f"{S3}{bucket}/*"])))
    assert app.delete(f"/{bucket}", {"x-minio-force-delete": "true"}).status == 403
    ok(app.delete(f"/{bucket}"))


def test_mc_creates_the_policies_that_minio_accepts_unless_a_restriction_would_be_lost(kind, store, tmp_path):
    for name, document in (ACCEPTED | REFUSED).items():
        (tmp_path / "policy").write_text(document)
        if kind == "objstore" and name in REFUSED:
            with pytest.raises(AssertionError):
                store.mc("admin policy create @ written", tmp_path / "policy")
        else:
            store.mc("admin policy create @ written", tmp_path / "policy")


def test_only_minio_ignores_these_denies(kind, store, bucket):
    root, keys = store.client(), [f"{S3}{bucket}/*"]
    app = store.client(user(store, allow(["s3:*"], keys), deny(["s3:PutObjectTagging"], keys)))
    ok(root.put(f"/{bucket}?policy", policy(deny(["s3:DeleteObject"], keys, Principal={"AWS": ["*"]})).encode()))
    responses = [app.put(f"/{bucket}/a", b"x", {"x-amz-tagging": "k=v"}), app.delete(f"/{bucket}/a")]
    assert [each.status for each in responses] == ([200, 204] if kind == "minio" else [403, 403])


def test_rclone_uploads_and_copies_with_a_policy_for_minio(store, bucket, tmp_path):
    name = user(store, allow(["s3:PutObject", "s3:GetObject", "s3:ListBucket"], [f"{S3}{bucket}/*"]))
    options = {"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": "http://{}:{}".format(*store.address), "ACL": "private"}
    options |= {"ACCESS_KEY_ID": name, "SECRET_ACCESS_KEY": secret_of(name), "NO_CHECK_BUCKET": "true"}
    environ = client_environ(tmp_path, {f"RCLONE_CONFIG_HERE_{key}": value for key, value in options.items()})
    (files := tmp_path / "files").mkdir()
    for size in (10, 6 << 20):
        (files / str(size)).write_bytes(os.urandom(size))
    for words in (
        ["copy", "--s3-upload-cutoff=5M", files, f"here:{bucket}/first"],
        ["copy", f"here:{bucket}/first", f"here:{bucket}/second"],
        ["check", "--download", files, f"here:{bucket}/second"],
    ):
        command = [programs({"rclone": "rclone"})["rclone"], "--config=/dev/null", "--retries=1", *words]
        done = subprocess.run(command, env=environ, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr


@contextmanager
def running_registry(store, bucket, name, folder):
    """Yields a function that sends a request to a Docker registry, and returns the response and its body."""
    ports = PortBlock()
    s3 = {"regionendpoint": "http://{}:{}".format(*store.address), "region": "us-east-1", "secure": False}
    s3 |= {"bucket": bucket, "accesskey": name, "secretkey": secret_of(name)}
    s3 |= {"chunksize": 5 << 20, "multipartcopythresholdsize": 5 << 20, "multipartcopychunksize": 5 << 20}
    storage = {"s3": s3, "redirect": {"disable": True}}
    config = {"version": 0.1, "storage": storage, "http": {"addr": f"127.0.0.1:{ports.first}", "relativeurls": True}}
    (folder / "registry.yml").write_text(json.dumps(config))

    def send(method, target, body=b"", headers=()):
        with closing(http.client.HTTPConnection("127.0.0.1", ports.first, timeout=60)) as connection:
            connection.request(method, target, body, dict(headers))
            response = connection.getresponse()
            return response, response.read()

    command = [programs({"docker-registry": "docker-registry"})["docker-registry"], "serve", folder / "registry.yml"]
    with (
        (folder / "registry.log").open("wb") as log,
        subprocess.Popen(command, env=client_environ(folder, {}), stdout=log, stderr=log) as process,
    ):
        try:
            until(lambda: quietly(lambda: send("GET", "/v2/")), "the registry responds")
            yield send
        finally:
            process.kill()
            ports.release()


def test_the_docker_registry_stores_an_image_with_the_policy_of_its_manual(store, bucket, tmp_path):
    name = user(
        store,
        allow(["s3:ListBucket", "s3:GetBucketLocation", "s3:ListBucketMultipartUploads"], [S3 + bucket]),
        allow(
            [
                "s3:PutObject",
                "s3:GetObject",
                "s3:DeleteObject",
                "s3:ListMultipartUploadParts",
                "s3:AbortMultipartUpload",
            ],
            [f"{S3}{bucket}/*"],
        ),
    )
    media = "application/vnd.docker.distribution.manifest.v2+json"
    with running_registry(store, bucket, name, tmp_path) as send:
        blobs = []
        for content in (b"{}", os.urandom(12 << 20)):
            digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
            response, body = send("POST", "/v2/app/blobs/uploads/")
            assert response.status == 202, body
            response, body = send("PATCH", response.headers["location"], content)
            assert send("PUT", f"{response.headers['location']}&digest={digest}")[0].status == 201
            assert send("GET", f"/v2/app/blobs/{digest}")[1] == content
            blobs.append({"mediaType": "application/octet-stream", "size": len(content), "digest": digest})
        manifest = json.dumps({"schemaVersion": 2, "mediaType": media, "config": blobs[0], "layers": blobs[1:]})
        assert send("PUT", "/v2/app/manifests/latest", manifest, {"content-type": media})[0].status == 201
        assert json.loads(send("GET", "/v2/app/tags/list")[1])["tags"] == ["latest"]


# Keys


def test_the_slashes_at_the_start_of_a_key_are_dropped(store, bucket):
    root = store.client()
    for name in ("/a", "//b", "%2Fc", "/folder/"):
        ok(root.put(f"/{bucket}/{name}", b"" if name.endswith("/") else name.encode()))
    ok(root.put(f"/{bucket}//copy", b"", {"x-amz-copy-source": f"/{bucket}//a"}))
    ok(post(root, f"/{bucket}", signed_fields(root.signer, f"/{bucket}", {"key": "/form"})))
    assert root.keys(f"/{bucket}") == ["a", "b", "c", "copy", "folder/", "form"]
    assert root.send("GET", root.url("GET", f"/{bucket}//copy")).body == b"/a"
    assert ok(root.ask("POST", f"/{bucket}//parts?uploads")).texts("Key") == ["parts"]
    assert ok(root.get(f"/{bucket}", prefix="/")).texts("Contents/Key") == []
    assert root.put(f"/{bucket}//").status == 400
    body = b"<Delete><Object><Key>/a</Key></Object><Object><Key>/</Key></Object></Delete>"
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
    deleted = ok(root.ask("POST", f"/{bucket}?delete", body, {"content-md5": md5}))
    assert (deleted.texts("Deleted/Key"), len(deleted.texts("Error"))) == (["a"], 1)
    ok(root.delete(f"/{bucket}//b"))
    assert root.keys(f"/{bucket}") == ["c", "copy", "folder/", "form"]


def test_policies_see_the_key_without_its_slash(store, bucket):
    app = store.client(user(store, allow(["s3:*"], [f"{S3}{bucket}/a*"]), deny(["s3:*"], [f"{S3}{bucket}/ab*"])))
    assert [app.put(f"/{bucket}//{name}", b"x").status for name in ("a", "ab", "b")] == [200, 403, 403]


# Which stores get this behaviour


def test_an_existing_store_keeps_its_keys_and_policies_and_is_offered_the_grants(tmp_path):
    drive, cluster = tmp_path / "data", tmp_path / "cluster"

    def doctors_offer():
        warnings = json.loads(objstore("doctor", "--json", "--cluster", cluster)[1])["warnings"]
        return next((each["fix"].rpartition(": objstore ")[2] for each in warnings if each["what"] == "policies"), "")

    with Container("objstore", tmp_path) as container:
        ports = ["--port", container.address[1], "--node-port", container.ports.first + 10, "--part-power", 4]
        assert objstore("init", cluster, "--drives", drive, *ports)[0] == 0
        assert not doctors_offer()
        with container.running("server", drive, "--dir", cluster, **ROOT):
            store = Store(container.address, "root", tmp_path / "mc")
            root, app = store.client(), store.client(user(store, allow(["s3:PutObject"], [f"{S3}*"])))
            for path in ("/old", "/old//a", "/old/a"):
                ok(root.put(path))
            assert root.keys("/old") == ["/a", "a"]
            assert app.put("/old/b", b"x", {"x-amz-acl": "private"}).status == 403
            assert objstore(*doctors_offer().split())[0] == 0
            until(lambda: app.put("/old/b", b"x", {"x-amz-acl": "private"}).status == 200, "the grants apply")
            assert (doctors_offer(), ok(root.get("/old", prefix="/")).texts("Contents/Key")) == ("", ["/a"])
            ok(root.delete("/old//a"))
            assert root.keys("/old") == ["a", "b"]


def test_a_new_store_keeps_the_behaviour_until_minio_defaults_is_turned_off(tmp_path):
    with Container("objstore", tmp_path) as container:
        root = container.client("root", KEY)
        with container.running("server", tmp_path / "data", **ROOT):
            ok(root.put("/new"))
        with container.running("server", tmp_path / "data", **ROOT):
            ok(root.put("/new//a"))
            assert root.keys("/new") == ["a"]
            assert "policies" not in objstore("doctor", "--cluster", tmp_path / "data")[1]
            assert objstore("config", "set", tmp_path / "data", "minio_defaults=no")[0] == 0
            until(lambda: root.get("/new//a").status == 404, "the key is taken literally")
