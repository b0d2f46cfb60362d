"""With drop_leading_slash, every route takes /KEY for KEY before it authorizes, and no copy merges the two."""

import hashlib
import hmac
import io
import json
import tarfile
import time
from base64 import b64encode
from urllib.parse import unquote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.http.wsgi.environ import DROPS_LEADING_SLASH
from objstore.http.wsgi.leading_slash import drop_in_header
from objstore.proxy.authz.policy.document import PolicyRequest, parse_policy
from objstore.runtime.config.cluster import MinioSwitches
from tests.s3.forms import CONTENT_TYPE, form_body, signed_fields
from tests.s3.signing import Signer
from tests.support.both_apis import Site
from tests.support.iam import OWNER, deny, policy
from tests.support.replicas import ReplicaBucket

SLASHES = ["/", "//", "%2F"]
_EXPIRES = str(int(time.time()) + 86400)


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy(), minio=MinioSwitches(drops_leading_slash=True))


@pytest.fixture(scope="module")
def literal(nodes):
    """A proxy of the same cluster that has minio_defaults, but not the setting."""
    return Site(nodes.proxy(), minio_defaults="yes")


@pytest.fixture
def bucket(site):
    """A bucket with the objects `secret` and `source`, and a key for temporary URLs."""
    name = site.bucket()
    for key in ("secret", "source"):
        assert site.s3(OWNER, "PUT", f"/{name}/{key}", key.encode()).status == 200
    assert site.swift(OWNER, "POST", f"/{name}", x_container_meta_temp_url_key="key").status == 204
    return name


def keys(site, bucket):
    return site.swift(OWNER, "GET", f"/{bucket}").body.decode().split()


def swift(site, method, bucket, name, body=b"", query="", **headers):
    return site.swift(OWNER, method, f"/{bucket}/{unquote(name)}", body, query, **headers)


def signature(*lines):
    return hmac.digest(b"key", "\n".join(lines).encode(), "sha256").hex()


def delete_objects(site, bucket, name):
    body = f"<Delete><Object><Key>{unquote(name)}</Key></Object></Delete>".encode()
    return site.s3(OWNER, "POST", f"/{bucket}?delete", body, content_md5=b64encode(hashlib.md5(body).digest()).decode())


def s3_form(site, bucket, name):
    fields = signed_fields(Signer(OWNER, "secret"), f"/{bucket}", {"key": unquote(name)})
    return site.s3(
        None, "POST", f"/{bucket}", form_body([*fields.items(), ("file", "new", "f")]), content_type=CONTENT_TYPE
    )


def swift_form(site, bucket, name):
    path = f"/{bucket}/{unquote(name)[:-1]}"
    fields = {"redirect": "", "max_file_size": "9", "max_file_count": "1", "expires": _EXPIRES}
    fields["signature"] = signature(f"/v1/AUTH_main{path}", *fields.values())
    body = form_body([*fields.items(), ("file", "new", name[-1])])
    return site.swift(None, "POST", path, body, content_type=CONTENT_TYPE)


def temporary_url(site, bucket, name, method, body=b""):
    path = f"/{bucket}/{unquote(name)}"
    query = f"temp_url_sig={signature(method, _EXPIRES, f'/v1/AUTH_main{path}')}&temp_url_expires={_EXPIRES}"
    return site.swift(None, method, path, body, query)


def archive(name):
    content, member = io.BytesIO(), tarfile.TarInfo(unquote(name))
    member.size = 3
    with tarfile.open(fileobj=content, mode="w") as tar:
        tar.addfile(member, io.BytesIO(b"new"))
    return content.getvalue()


def copied_part(site, bucket, name):
    upload = site.s3(OWNER, "POST", f"/{bucket}/copy?uploads").body.partition(b"<UploadId>")[2].partition(b"<")[0]
    target = f"/{bucket}/copy?partNumber=1&uploadId={upload.decode()}"
    return site.s3(OWNER, "PUT", target, x_amz_copy_source=f"{bucket}/{name}")


def through(site, bucket, body=b"", query="", **headers):
    """Stores a reference, and reads through it."""
    stored = swift(site, "PUT", bucket, "reference", body, query, **headers)
    return swift(site, "GET", bucket, "reference") if stored.status == 201 else stored


WRITES = {
    "PutObject": lambda site, bucket, name: site.s3(OWNER, "PUT", f"/{bucket}/{name}", b"new"),
    "PostObject": s3_form,
    "an archive for S3": lambda site, bucket, name: site.s3(
        OWNER, "PUT", f"/{bucket}/archive", archive(name), x_amz_meta_snowball_auto_extract="true"
    ),
    "PUT": lambda site, bucket, name: swift(site, "PUT", bucket, name, b"new"),
    "COPY": lambda site, bucket, name: swift(site, "COPY", bucket, "source", destination=f"{bucket}/{name}"),
    "a Swift form": swift_form,
    "a temporary URL": lambda site, bucket, name: temporary_url(site, bucket, name, "PUT", b"new"),
    "an archive for Swift": lambda site, bucket, name: swift(
        site, "PUT", bucket, "", archive(name), "extract-archive=tar"
    ),
}
READS = {
    "GetObject": lambda site, bucket, name: site.s3(OWNER, "GET", f"/{bucket}/{name}"),
    "CopyObject": lambda site, bucket, name: site.s3(
        OWNER, "PUT", f"/{bucket}/copy", x_amz_copy_source=f"/{bucket}/{name}"
    ),
    "UploadPartCopy": copied_part,
    "GET": lambda site, bucket, name: swift(site, "GET", bucket, name),
    "X-Copy-From": lambda site, bucket, name: swift(site, "PUT", bucket, "copy", x_copy_from=f"/{bucket}/{name}"),
    "a temporary URL": lambda site, bucket, name: temporary_url(site, bucket, name, "GET"),
    "a symlink": lambda site, bucket, name: through(site, bucket, x_symlink_target=f"{bucket}/{name}"),
    "a dynamic manifest": lambda site, bucket, name: through(site, bucket, x_object_manifest=f"{bucket}/{name}"),
    "a static manifest": lambda site, bucket, name: through(
        site, bucket, json.dumps([{"path": f"/{bucket}/{unquote(name)}"}]).encode(), "multipart-manifest=put"
    ),
}
DELETIONS = {
    "DeleteObject": lambda site, bucket, name: site.s3(OWNER, "DELETE", f"/{bucket}/{name}"),
    "DeleteObjects": delete_objects,
    "a purge": lambda site, bucket, name: site.s3(OWNER, "DELETE", f"/{bucket}/{name}", x_minio_force_delete="true"),
    "DELETE": lambda site, bucket, name: swift(site, "DELETE", bucket, name),
    "a bulk deletion": lambda site, bucket, name: site.swift(
        OWNER, "POST", "", f"{bucket}/{name}".encode(), "bulk-delete", content_type="text/plain"
    ),
}


def protect(site, bucket, pattern="secret*"):
    actions = ["s3:PutObject", "s3:GetObject", "s3:DeleteObject"]
    document = policy(deny(actions, f"arn:aws:s3:::{bucket}/{pattern}", Principal="*"))
    assert site.s3(OWNER, "PUT", f"/{bucket}?policy", document.encode()).status == 204


@pytest.mark.parametrize("route", WRITES)
def test_a_write_stores_the_key_without_its_slashes_and_obeys_its_deny(site, bucket, route):
    protect(site, bucket)
    for number, slashes in enumerate(SLASHES):
        assert WRITES[route](site, bucket, f"{slashes}new{number}").status < 300
        WRITES[route](site, bucket, f"{slashes}secret{number}")
    assert keys(site, bucket) == ["new0", "new1", "new2", "secret", "source"]


@pytest.mark.parametrize("route", READS)
def test_a_read_finds_the_key_without_its_slashes_and_obeys_its_deny(site, bucket, route):
    protect(site, bucket)
    for slashes in SLASHES:
        found, refused = (READS[route](site, bucket, slashes + name) for name in ("source", "secret"))
        assert found.status < 300 and (found.body == b"source" or "copy" in route.lower())
        assert refused.status >= 400


@pytest.mark.parametrize("route", DELETIONS)
def test_a_deletion_removes_the_key_without_its_slashes_and_obeys_its_deny(site, bucket, route):
    protect(site, bucket)
    for name in ("//source", "/secret"):
        DELETIONS[route](site, bucket, name)
    assert keys(site, bucket) == ["secret"]


def test_a_deny_that_names_a_key_with_its_slashes_applies_on_every_route(site, literal, bucket):
    protect(site, bucket, "/secret*")
    for name in ("secret", "/secret"):
        assert [route for route, read in READS.items() if read(site, bucket, name).status < 400] == []
        for route, change in (WRITES | DELETIONS).items():
            change(site, bucket, name + "2" * (route in WRITES))
            assert keys(site, bucket) == ["secret", "source"], route
    assert literal.s3(OWNER, "GET", f"/{bucket}/secret").status == 200


@pytest.mark.parametrize("element", ["Resource", "NotResource"])
def test_a_pattern_loses_its_slashes_only_if_it_withholds_access(element):
    for effect in ("Deny", "Allow"):
        statement = {"Effect": effect, "Principal": "*", "Action": "s3:GetObject", element: "arn:aws:s3:::b//a//*"}
        (found,) = parse_policy(policy(statement), "b").statements
        asked = PolicyRequest(frozenset(), "s3:GetObject", "b/a//k", lambda key: (), drops_slashes=True)
        assert found.fits(asked) is (effect == "Deny")


def test_a_condition_on_the_copy_source_sees_the_stored_key(site, bucket):
    condition = {"StringLike": {"s3:x-amz-copy-source": f"{bucket}/secret*"}}
    document = policy(deny("s3:PutObject", f"arn:aws:s3:::{bucket}/*", Principal="*", Condition=condition))
    assert site.s3(OWNER, "PUT", f"/{bucket}?policy", document.encode()).status == 204
    for route in ("CopyObject", "UploadPartCopy", "X-Copy-From"):
        assert READS[route](site, bucket, "%2f/secret").status == 403


def test_a_key_of_slashes_never_stands_for_the_bucket(site):
    bucket = site.bucket()
    for method in ("DELETE", "PUT", "GET"):
        assert site.s3(OWNER, method, f"/{bucket}//").status == swift(site, method, bucket, "/").status == 400
    assert b"<Code>InvalidArgument</Code>" in delete_objects(site, bucket, "//").body
    assert site.s3(OWNER, "PUT", f"/{bucket}/copy", x_amz_copy_source=f"{bucket}//").status == 400
    assert keys(site, bucket) == []


def test_other_slashes_and_listings_stay_as_they_are(site, bucket):
    assert site.s3(OWNER, "PUT", f"/{bucket}//a//b/").status == 200
    assert keys(site, bucket) == ["a//b/", "secret", "source"]
    assert b"<Key>" not in site.s3(OWNER, "GET", f"/{bucket}?prefix=%2F").body


def test_without_the_setting_both_keys_are_reachable(site, literal, bucket):
    assert literal.s3(OWNER, "PUT", f"/{bucket}//source", b"other").status == 200
    for route in ("GetObject", "GET"):
        assert [READS[route](literal, bucket, name).body for name in ("/source", "source")] == [b"other", b"source"]


@pytest.mark.parametrize("mode", ["", "Enabled"])
def test_a_replica_with_a_leading_slash_is_refused_instead_of_merged(site, literal, mode):
    here, there = ReplicaBucket(literal, mode), ReplicaBucket(site, mode)
    changes = [here.put(b"plain", key="k"), here.put(b"slash", key="/k")]
    assert there.take(here, *changes) == ["applied", "refused"]
    assert "leading slash" in there.reasons[1]
    assert there.take(here, here.delete(key="/k")) == ["refused"]
    assert (keys(site, there.name), there.done("GET").body) == (["k"], b"plain")


@given(st.lists(st.sampled_from(["/", "%2F", "%2f", "%", "2", "F", "%25", "a"]), max_size=8).map("".join))
def test_a_header_loses_exactly_the_slashes_that_its_decoded_key_begins_with(key):
    environ = {DROPS_LEADING_SLASH: True, "header": f"/bucket%2F{key}"}
    drop_in_header(environ, "header")
    assert unquote(environ["header"]) == "/bucket/" + unquote(key).lstrip("/")
