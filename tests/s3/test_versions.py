"""Object versions: listing and restoring the history of a key, and deleting lists of objects."""

import hashlib
from base64 import b64encode

import pytest

from tests.s3.differences import minio_differs
from tests.s3.uploads import Upload

pytestmark = pytest.mark.cluster

NO_FIRST_MARKER = (
    "MinIO adds no marker for a key without versions. By the API reference, DeleteObject inserts one if versioning "
    "is enabled."
)

HISTORIES = {
    # What is done to a key, and what its versions are then, newest first: bodies, `-` for a delete marker, and `null `
    # before what has that id.
    "unversioned": (["a", "b"], ["null b"]),
    "enabled": (["Enabled", "a", "b", "-", "c"], ["c", "-", "b", "a"]),
    "replaced-null": (["a", "Enabled", "b"], ["b", "null a"]),
    "deleted-null": (["a", "Enabled", "-"], ["-", "null a"]),
    "suspended": (["Enabled", "a", "Suspended", "b", "c"], ["null c", "a"]),
    "suspended-and-deleted": (["Enabled", "a", "Suspended", "-", "-"], ["null -", "a"]),
    "null-replaced-by-null": (["a", "Enabled", "b", "Suspended", "c"], ["null c", "b"]),
    "null-replaced-by-marker": (["a", "Enabled", "b", "Suspended", "-"], ["null -", "b"]),
    "null-marker-kept": (["Enabled", "a", "Suspended", "-", "Enabled", "b"], ["b", "null -", "a"]),
    "marker-of-nothing": (["Enabled", "-"], ["-"]),
}


def switch(main, bucket, state):
    body = f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>".encode()
    assert main.put(f"{bucket}?versioning", body).status == 200


def do(main, bucket, steps):
    for step in steps:
        if step in ("Enabled", "Suspended"):
            switch(main, bucket, step)
        elif step == "-":
            assert main.delete(f"{bucket}/k").status == 204
        else:
            assert main.put(f"{bucket}/k", step.encode()).status == 200


def listed(main, bucket):
    """(id, whether it is a marker, whether it is the latest) of all versions."""
    return [
        (each.findtext("VersionId"), each.tag == "DeleteMarker", each.findtext("IsLatest") == "true")
        for each in main.get(bucket, versions="").xml
        if each.tag in ("Version", "DeleteMarker")
    ]


def shown(main, bucket):
    return [
        ("null " if id == "null" else "") + ("-" if is_marker else main.get(f"{bucket}/k?versionId={id}").body.decode())
        for id, is_marker, _ in listed(main, bucket)
    ]


@pytest.mark.sampled
@pytest.mark.parametrize("history", HISTORIES)
@minio_differs(r"\[\] == ", NO_FIRST_MARKER, cases="marker-of-nothing")
@minio_differs(
    r"\(204, False\)",
    "MinIO sends no x-amz-delete-marker when it deletes a null marker. The API reference has it for every marker.",
    cases="suspended-and-deleted|by-marker|marker-kept",
)
def test_a_history_is_listed_and_uncovered_version_by_version(main, empty_bucket, history):
    steps, versions = HISTORIES[history]
    do(main, empty_bucket, steps)
    assert shown(main, empty_bucket) == versions
    while versions:
        current = main.get(f"{empty_bucket}/k")
        body = versions[0].removeprefix("null ")
        assert (current.status, current.code) == (404, "NoSuchKey") if body == "-" else current.body.decode() == body
        (id, is_marker, is_latest), *others = listed(main, empty_bucket)
        assert is_latest and not any(each[2] for each in others)
        answer = main.delete(f"{empty_bucket}/k?versionId={id}")
        assert (answer.status, answer.headers.get("x-amz-delete-marker") == "true") == (204, is_marker)
        versions = versions[1:]
        assert shown(main, empty_bucket) == versions
    assert main.get(f"{empty_bucket}/k").code == "NoSuchKey"


@pytest.mark.sampled
@pytest.mark.parametrize(("state", "has_id"), [("Enabled", True), ("Suspended", False)])
def test_a_write_returns_a_version_id_only_while_versioning_is_enabled(main, empty_bucket, state, has_id):
    do(main, empty_bucket, ["Enabled", state])
    upload = Upload(main, f"{empty_bucket}/parts")
    upload.put(1, b"a")
    written = [
        main.put(f"{empty_bucket}/k", b"a"),
        main.put(f"{empty_bucket}/copy", headers={"x-amz-copy-source": f"{empty_bucket}/k"}),
        upload.complete(),
    ]
    assert [(each.status, "x-amz-version-id" in each.headers) for each in written] == [(200, has_id)] * 3


def test_a_delete_marker_is_no_object(main, empty_bucket):
    do(main, empty_bucket, ["Enabled", "a", "-"])
    id = listed(main, empty_bucket)[0][0]
    hidden, itself = main.head(f"{empty_bucket}/k"), main.get(f"{empty_bucket}/k?versionId={id}")
    assert (hidden.status, itself.status, itself.code) == (404, 405, "MethodNotAllowed")
    for answer in (hidden, itself):
        assert (answer.headers["x-amz-delete-marker"], answer.headers["x-amz-version-id"]) == ("true", id)


@minio_differs("405", "MinIO responds with 405. The API reference of UploadPartCopy has 400 for such a source.")
def test_a_delete_marker_cannot_be_copied(main, empty_bucket):
    do(main, empty_bucket, ["Enabled", "a", "-"])
    source = f"{empty_bucket}/k?versionId={listed(main, empty_bucket)[0][0]}"
    answer = main.put(f"{empty_bucket}/copy", headers={"x-amz-copy-source": source})
    assert (answer.status, answer.code) == (400, "InvalidRequest")


@pytest.mark.parametrize("method", ["GET", "HEAD", "DELETE"])
@pytest.mark.parametrize("id", ["", "x"])
@minio_differs(
    "20[04] == 400",
    "MinIO ignores an empty version id, and the API reference has no rule. We refuse it, so that an unset variable "
    "cannot select the current version.",
    cases="^-",
)
def test_what_is_no_id_is_refused(main, key, method, id):
    main.put(key, b"a")
    assert main.ask(method, f"{key}?versionId={id}").status == 400
    assert main.get(key).body == b"a"


@minio_differs("assert '' ==", NO_FIRST_MARKER)
def test_a_bucket_with_a_marker_is_not_empty(main, empty_bucket):
    do(main, empty_bucket, ["Enabled", "-"])
    assert main.delete(empty_bucket).code == "BucketNotEmpty"


# Lists of objects to delete


def delete_many(main, bucket, objects, headers=None):
    body = f"<Delete>{objects}</Delete>".encode()
    md5 = b64encode(hashlib.md5(body).digest()).decode()
    return main.ask("POST", f"{bucket}?delete", body, {"content-md5": md5} if headers is None else headers)


def named(key, more=""):
    return f"<Object><Key>{key}</Key>{more}</Object>"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("objects", "deleted", "errors"),
    [
        (named("a") + named("b"), ["a", "b"], []),
        (named("a") + named("absent"), ["a", "absent"], []),
        ("<Quiet>true</Quiet>" + named("a"), [], []),
        (named("a", '<ETag>"x"</ETag>') + named("b"), ["b"], ["PreconditionFailed"]),
        (named("a", f"<ETag>{hashlib.md5(b'a').hexdigest()}</ETag>"), ["a"], []),
        (named("absent", "<ETag>*</ETag>"), [], ["NoSuchKey"]),
        (named("a", "<VersionId>null</VersionId>"), ["a"], []),
    ],
    ids=["several", "absent", "quiet", "another-etag", "etag", "absent-etag", "null"],
)
@minio_differs(
    r"\['(a', 'b|absent)'\] == ",
    "MinIO ignores ETag in DeleteObjects. By the API reference, it makes the deletion conditional.",
    cases="another-etag|absent-etag",
)
def test_each_object_of_a_list_has_its_outcome(main, empty_bucket, objects, deleted, errors):
    for key in ("a", "b"):
        main.put(f"{empty_bucket}/{key}", key.encode())
    answer = delete_many(main, empty_bucket, objects)
    assert answer.status == 200
    assert sorted(answer.texts("Deleted/Key")) == deleted
    assert answer.texts("Error/Code") == errors


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("objects", "headers", "code"),
    [
        (named("a"), {}, "InvalidRequest"),
        (named("a"), {"content-md5": "1B2M2Y8AsgTpgAmY7PhCfg=="}, "BadDigest"),
        ("", None, "MalformedXML"),
        (named(""), None, "MalformedXML"),
        (named("a") * 1001, None, "MalformedXML"),
    ],
    ids=["no-checksum", "another-checksum", "nothing", "no-key", "too-many"],
)
@minio_differs(
    "'(InternalError|)' == ",
    "MinIO does not validate the list or its checksum as the API reference requires: Content-MD5 protects the list, "
    "and every object needs a Key.",
    cases="checksum|no-key",
)
def test_a_list_that_cannot_be_deletes_nothing(main, empty_bucket, objects, headers, code):
    main.put(f"{empty_bucket}/a")
    assert delete_many(main, empty_bucket, objects, headers).code == code
    assert main.keys(empty_bucket) == ["a"]
