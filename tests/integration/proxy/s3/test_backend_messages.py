"""The number of messages that storage servers receive for each S3 operation, so that an increase is noticed.

A message is an HTTP request, a timestamp query or a write record. The cluster is healthy and has four nodes, the proxy
has no drives of its own, and its leases on accounts and containers are valid.

    python -m pytest tests/integration/proxy/s3/test_backend_messages.py -s               prints the current table
    SHOW=UploadPart python -m pytest tests/integration/proxy/s3/test_backend_messages.py -s      and these messages
"""

import os
from contextlib import contextmanager
from itertools import count

import pytest

from objstore.core.policy import ErasureScheme
from objstore.http.wsgi.environ import REMOTE_USER, TRANSACTION_ID
from objstore.proxy.server import info_cache
from objstore.proxy.server.filter_services.bucket_names import _place
from tests.support.backend_messages import recorded_messages
from tests.support.object_lock import BYPASS, WITH_LOCK, hold, retained, retention, versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes

LIMITS = """
                                     3x plain  3x versioned  3x locked  2+2 plain  2+2 versioned  2+2 locked
PutObject                                   6             6          6         11             11          11
PutObject, overwrite                        6             6          6         11             11          11
PutObject, 256 KiB                          6             6          6         11             11          11
PutObject, 5 MiB                            9             9          9         15             15          15
PutObject, If-None-Match                   10             9          9         15             15          15
PutObject, If-Match                        11            11         11         18             18          18
CopyObject                                 10            10         10         17             17          17
GetObject                                   2             2          2          3              3           3
GetObject, 5 MiB                            2             2          2          3              3           3
GetObject, range                            2             2          2          3              3           3
GetObject, missing key                      4             4          4          3              3           3
HeadObject                                  2             2          2          3              3           3
GetObjectAttributes                         2             2          2          3              3           3
PutObjectTagging                            8            10         17         10             14          24
GetObjectTagging                            2             2          2          3              3           3
DeleteObjectTagging                         8            10         17         10             14          24
GetObjectAcl                                2             2          2          3              3           3
PutObjectRetention                          -             -         17          -              -          23
GetObjectRetention                          -             -          2          -              -           3
PutObjectLegalHold                          -             -         17          -              -          23
GetObjectLegalHold                          -             -          2          -              -           3
ListObjects                                 2             2          2          2              2           2
ListObjectsV2                               2             2          2          2              2           2
ListObjectVersions                          2             2          2          2              2           2
HeadBucket                                  2             2          2          2              2           2
GetObject, version                          -             2          2          -              3           3
DeleteObject, old version                   -             6          9          -              7          11
DeleteObject, current version               -             6          9          -              7          11
DeleteObject                                6             6          6          7             11          11
DeleteObjects, 2 keys                      12            12         12         14             22          22
CreateMultipartUpload, first               20            20         20         25             25          25
CreateMultipartUpload                       6             6          6         11             11          11
UploadPart                                 12            12         12         18             18          18
UploadPart, 5 MiB                          15            15         15         22             22          22
ListParts                                   4             4          4          5              5           5
ListMultipartUploads                        5             5          5          5              5           5
CompleteMultipartUpload, 3 parts           30            30         30         38             38          38
GetObject, 3 parts                          8             8          8         12             12          12
GetObject, range of a part                  4             4          4          6              6           6
HeadObject, 3 parts                         2             2          2          3              3           3
DeleteObject for good, 3 parts              9             9         12         10             10          14
PutObject over a multipart object           9             6          6         14             11          11
PutObject, bucket with uploads              6             6          6         11             11          11
DeleteObject, bucket with uploads           6             6          6          7             11          11
ListObjectsV2, bucket with uploads          2             2          2          2              2           2
UploadPart, replacement                    30            30         30         42             42          42
UploadPartCopy                             16            16         16         24             24          24
AbortMultipartUpload                       16            16         16         20             20          20
CreateBucket                                9             9          9          9              9           9
DeleteBucket                               14            14         14         14             14          14
"""
SCHEMES = {"3x": None, "2+2": ErasureScheme(2, 2)}
COLUMNS = [(scheme, kind) for scheme in SCHEMES for kind in ("plain", "versioned", "locked")]
SMALL, MIDDLE, LARGE = b"x" * 4096, b"x" * (256 << 10), b"x" * (5 << 20)
TAGS = b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
_NEVER_S = 3600
_WITHOUT_TIMEOUTS = dict.fromkeys(
    ("concurrency_timeout", "post_quorum_timeout", "lend_timeout", "conn_timeout", "node_timeout")
    + ("recheck_account_existence", "recheck_container_existence"),
    str(_NEVER_S),
)


class Bucket:
    """A new bucket of one kind. messages: The messages of each operation that was measured."""

    def __init__(self, s3, recorder, kind):
        self.s3, self.name, self.kind, self.messages = s3, kind, kind, {}
        self._recorder = recorder
        self.request("PUT", headers=WITH_LOCK if kind == "locked" else {})
        if kind == "versioned":
            self.request("PUT", None, "versioning", body=versioning("Enabled"))
        self.new_object = retained("GOVERNANCE") if kind == "locked" else {}

    def request(self, method, key=None, query="", headers=(), body=b"", status=None):
        reply = self.s3.request(method, f"/{self.name}/{key}" if key else f"/{self.name}", query, headers, body)
        assert reply.status == status if status else reply.status < 300, reply.body
        return reply

    def put(self, key, body=SMALL, headers=()):
        return self.request("PUT", key, "", self.new_object | dict(headers), body)

    def remove(self, key, stored):
        """Deletes for good what a response has stored."""
        version = stored.headers.get("x-amz-version-id")
        self.request("DELETE", key, f"versionId={version}" if version else "", BYPASS if self.new_object else {})

    def upload(self, key):
        """Returns an upload with three small parts."""
        upload = Upload(self.s3, self.name, key, self.new_object)
        assert [upload.put(number, SMALL).status for number in (1, 2, 3)] == [200] * 3
        return upload

    @contextmanager
    def measuring(self, operation):
        with self._recorder.messages() as self.messages[operation]:
            yield

    def measure(self, operation, call, *arguments, **named):
        with self.measuring(operation):
            return call(*arguments, **named)


def open_channels(s3):
    """Makes the proxy use every server, because its first messages to a server travel by HTTP."""
    for name in ("one", "two", "three", "four", "five", "six"):
        assert [s3(*each).status for each in [("PUT", name), ("PUT", name, "k"), ("GET", name, "k")]] == [200] * 3
        assert s3("GET", name, "missing").status == 404


def use_objects(bucket):
    measure, request, put = bucket.measure, bucket.request, bucket.put
    put("first")
    request("PUT", "first", "tagging", body=TAGS)  # The first change of tags marks the bucket.
    put("first")  # The proxy takes its leases.
    old = measure("PutObject", put, "k")
    stored = measure("PutObject, overwrite", put, "k")
    measure("PutObject, 256 KiB", put, "middle", MIDDLE)
    measure("PutObject, 5 MiB", put, "large", LARGE)
    absent = measure("PutObject, If-None-Match", put, "absent", headers={"if-none-match": "*"})
    measure("PutObject, If-Match", put, "absent", headers={"if-match": absent.headers["etag"]})
    measure("CopyObject", put, "copy", b"", {"x-amz-copy-source": f"/{bucket.name}/k"})
    measure("GetObject", request, "GET", "k")
    measure("GetObject, 5 MiB", request, "GET", "large")
    measure("GetObject, range", request, "GET", "large", "", {"range": "bytes=2000000-2000099"})
    measure("GetObject, missing key", request, "GET", "missing", status=404)
    measure("HeadObject", request, "HEAD", "k")
    measure("GetObjectAttributes", request, "GET", "k", "attributes", {"x-amz-object-attributes": "ETag"})
    measure("PutObjectTagging", request, "PUT", "k", "tagging", body=TAGS)
    measure("GetObjectTagging", request, "GET", "k", "tagging")
    measure("DeleteObjectTagging", request, "DELETE", "k", "tagging")
    measure("GetObjectAcl", request, "GET", "k", "acl")
    if bucket.kind == "locked":
        measure("PutObjectRetention", request, "PUT", "k", "retention", body=retention("GOVERNANCE", days=2))
        measure("GetObjectRetention", request, "GET", "k", "retention")
        measure("PutObjectLegalHold", request, "PUT", "k", "legal-hold", body=hold("OFF"))
        measure("GetObjectLegalHold", request, "GET", "k", "legal-hold")
    measure("ListObjects", request, "GET")
    measure("ListObjectsV2", request, "GET", None, "list-type=2")
    measure("ListObjectVersions", request, "GET", None, "versions")
    measure("HeadBucket", request, "HEAD")
    if bucket.kind != "plain":
        measure("GetObject, version", request, "GET", "k", f"versionId={old.headers['x-amz-version-id']}")
        newest = put("k")
        measure("DeleteObject, old version", bucket.remove, "k", stored)
        measure("DeleteObject, current version", bucket.remove, "k", newest)
    measure("DeleteObject", request, "DELETE", "k")
    deleted = measure("DeleteObjects, 2 keys", bucket.s3.delete_many, bucket.name, [("first", ""), ("copy", "")])
    assert len(deleted.texts("Deleted")) == 2


def use_uploads(bucket):
    measure, request = bucket.measure, bucket.request
    first = measure("CreateMultipartUpload, first", Upload, bucket.s3, bucket.name, "first", bucket.new_object)
    first.put(1, SMALL)
    first.complete()
    upload = measure("CreateMultipartUpload", Upload, bucket.s3, bucket.name, "parts", bucket.new_object)
    assert measure("UploadPart", upload.put, 1, SMALL).status == 200
    assert measure("UploadPart, 5 MiB", upload.put, 2, LARGE).status == 200
    assert upload.put(3, SMALL).status == 200
    measure("ListParts", request, "GET", "parts", f"uploadId={upload.id}")
    measure("ListMultipartUploads", request, "GET", None, "uploads")
    stored = measure("CompleteMultipartUpload, 3 parts", upload.complete)
    assert stored.status == 200
    measure("GetObject, 3 parts", request, "GET", "parts")
    measure("GetObject, range of a part", request, "GET", "parts", "", {"range": "bytes=2000000-2000099"})
    measure("HeadObject, 3 parts", request, "HEAD", "parts")
    measure("DeleteObject for good, 3 parts", bucket.remove, "parts", stored)
    measure("PutObject over a multipart object", bucket.put, "first")
    measure("PutObject, bucket with uploads", bucket.put, "new")
    measure("DeleteObject, bucket with uploads", request, "DELETE", "new")
    measure("ListObjectsV2, bucket with uploads", request, "GET", None, "list-type=2")
    upload = bucket.upload("aborted")
    assert measure("UploadPart, replacement", upload.put, 1, b"other").status == 200
    source = {"x-amz-copy-source": f"/{bucket.name}/first"}
    measure("UploadPartCopy", request, "PUT", "aborted", f"partNumber=4&uploadId={upload.id}", source)
    assert measure("AbortMultipartUpload", bucket.upload("aborted").abort).status == 204


def use_bucket(s3, recorder, names):
    """Returns the messages of the creation and the deletion of a bucket."""
    name = next(each for each in names if _place(each) == _place("one"))  # Its registry container exists.
    with recorder.messages() as creation:
        # A real pipeline names the user and the request, for which the proxy remembers that the bucket is absent.
        assert s3.request("PUT", f"/{name}", environ={REMOTE_USER: "owner:me", TRANSACTION_ID: name}).status == 200
    assert s3("HEAD", name).status == 200
    with recorder.messages() as deletion:
        assert s3("DELETE", name).status == 204
    return {"CreateBucket": creation, "DeleteBucket": deletion}


@pytest.fixture(scope="module")
def messages(tmp_path_factory):
    """The messages of each operation, by column."""
    found = {}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(info_cache, "LEASE_S", _NEVER_S)
        for name, scheme in SCHEMES.items():
            with (
                StorageNodes(tmp_path_factory.mktemp("nodes"), scheme=scheme, **_WITHOUT_TIMEOUTS) as nodes,
                recorded_messages(nodes) as recorder,
            ):
                s3 = S3Site(nodes.proxy(), min_segment_size="1")
                open_channels(s3)
                for column in (column for column in COLUMNS if column[0] == name):
                    bucket = Bucket(s3, recorder, column[1])
                    use_objects(bucket)
                    use_uploads(bucket)
                    found[column] = bucket.messages | use_bucket(s3, recorder, (f"{column[1]}-{n}" for n in count()))
    print(f"\n{table_of(found)}")
    for column, operations in found.items():
        if shown := operations.get(os.environ.get("SHOW")):
            print(f"\n{' '.join(column)}:", *shown, sep="\n    ")
    return found


def table_of(messages):
    """Returns the counts in the form of LIMITS."""
    rows = [("", [" ".join(column) for column in COLUMNS])]
    for operation in messages[COLUMNS[-1]]:
        rows.append((operation, [len(messages[each].get(operation, ())) or "-" for each in COLUMNS]))
    widths = [len(heading) + 2 for heading in rows[0][1]]
    return "\n".join(
        f"{operation:35}" + "".join(f"{cell:>{width}}" for cell, width in zip(cells, widths, strict=True))
        for operation, cells in rows
    )


def limits_of(column):
    """Returns one column of LIMITS, by operation."""
    rows = [line.rsplit(maxsplit=len(COLUMNS)) for line in LIMITS.splitlines()[2:]]
    cells = {operation: counts[COLUMNS.index(column)] for operation, *counts in rows}
    return {operation: int(cell) for operation, cell in cells.items() if cell != "-"}


@pytest.mark.parametrize("column", COLUMNS, ids=" ".join)
def test_no_operation_needs_more_messages_than_the_table_allows(messages, column):
    limits, received = limits_of(column), messages[column]
    assert {operation for operation in received if received[operation]} == limits.keys()
    excesses = [
        "\n    ".join([f"{operation}: {len(received[operation])} messages instead of {limit}", *received[operation]])
        for operation, limit in limits.items()
        if len(received[operation]) > limit
    ]
    if excesses:
        pytest.fail("\n".join(excesses), pytrace=False)
