"""Uses the S3 features of releases 0.3 to 0.6 in one account, and lists the requests that show their state.

Every period is about a century long, because the recorded directories get older every day.
"""

import base64
import hashlib
import json
import os
from collections.abc import Callable, Iterator
from unittest import mock
from urllib.parse import quote

from objstore.core.wire import container_info
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from tests.promises import answers
from tests.promises.answers import Question
from tests.s3.client import Answer, Client
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, Cluster, until

USER, KEY = "s3:s3", "secret-key-of-the-features"
SETTINGS = (
    ("proxy", "filter:s3api", "min_segment_size", 1),
    ("container", "container-sharder", "shard_size", 10),
    ("container", "container-sharder", "interval", 1),
    ("container", "container-copier", "poll_interval", 2),
)
"""Release 0.3 knows only the first."""
CONTINUED = (
    "/uploads?", "/uploads/open", "/trash?", "/snapshots?", "/sharded?", "/source?", "/replica?", "/native?",
    "/native/open", "/suspended?", "/suspended/kept?versionId=null", "/converted?", "/linked?",
)  # fmt: skip
"""The beginnings of the targets whose responses continue_work() changes."""
_SETTINGS_OF_BUCKETS = ("versioning", "object-lock", "encryption", "lifecycle", "policy", "tagging", "replication")
_SHARDED_NAMES = 25
_NESTED_PARTS = 129
"""The fewest parts that get nested manifests."""
_GIVEN_ID = "x-amz-objstore-source-version-id"
_IMPORTED_VERSION, _IMPORTED_MARKER = "0b6e6f6c-7f5b-4a0e-9d55-1f0c2a8e3b11", "5d1c7e02-93aa-4c61-8b7e-2f64c0d9a417"
_CUSTOMER_KEY = b"k" * 32
_SSE_C = {
    "x-amz-server-side-encryption-customer-algorithm": "AES256",
    "x-amz-server-side-encryption-customer-key": base64.b64encode(_CUSTOMER_KEY).decode(),
    "x-amz-server-side-encryption-customer-key-md5": base64.b64encode(hashlib.md5(_CUSTOMER_KEY).digest()).decode(),
}


class Features:
    """The account of USER, which the cluster must have. Every request must succeed."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._s3 = Client(cluster.address, Signer(USER, KEY))
        self._further: list[Question] = []

    def fill_0_3(self) -> None:
        """Stores versions, multipart uploads, locks, encrypted objects, settings of buckets and an IAM user."""
        self._versions()
        self._uploads()
        self._locks()
        self._encryption()
        self._identities()

    def fill_0_4(self) -> None:
        """Adds a trash, a snapshot, a restored version, a sharded bucket and a replicated bucket."""
        self._undo()
        self._shards()
        self._replication()

    def fill_0_5(self) -> None:
        """Adds what only the native format has. In a new cluster, the other methods also store their data in it."""
        self._native_uploads()
        self._null_entries()
        self._conversions()

    def fill_0_6(self) -> None:
        """Adds a version and a delete marker with the ids that they had in another store."""
        self.send("PUT", "/imported")
        self._versioned("imported")
        self.send("PUT", "/imported/kept", b"from MinIO", {_GIVEN_ID: _IMPORTED_VERSION})
        self.send("DELETE", "/imported/kept", headers={_GIVEN_ID: _IMPORTED_MARKER})
        assert self.send("GET", f"/imported/kept?versionId={_IMPORTED_VERSION}").body == b"from MinIO"
        self._further.append(_signed(f"/imported/kept?versionId={_IMPORTED_MARKER}"))

    def fill_erasure_coded(self, policy: str) -> None:
        assert self._cluster.request("PUT", "/coded", None, {"X-Storage-Policy": policy}, user=USER)[0] == 201
        self._versioned("coded")
        self.send("PUT", "/coded/object", b"first")
        self.send("PUT", "/coded/object", b"0123456789" * 110_000)
        self._upload("/coded/parts")

    def fill_storage_class(self, storage_class: str) -> None:
        self.send("PUT", "/classes")
        self.send("PUT", "/classes/cold", b"cold" * 50_000, {"x-amz-storage-class": storage_class})
        self._upload("/classes/parts", {"x-amz-storage-class": storage_class})

    def questions(self) -> Iterator[Question]:
        """Yields the reads of every bucket and version, and the changes that a lock or a snapshot must refuse."""
        for bucket in self.send("GET", "/").texts("Buckets/Bucket/Name"):
            yield from (_signed(f"/{bucket}?{each}") for each in ("list-type=2", "versions", "uploads"))
            yield from (_signed(f"/{bucket}?{each}") for each in _SETTINGS_OF_BUCKETS if self._has(bucket, each))
            for version in self.send("GET", f"/{bucket}?versions").xml.findall("Version"):
                target = f"/{bucket}/{quote(version.findtext('Key'))}?versionId={version.findtext('VersionId')}"
                yield _signed(target)
        yield from self._further

    def continue_work(self) -> None:
        """Continues what an earlier release has begun: open uploads, the trash, a snapshot, shards and a rule."""
        (upload_id,) = self.send("GET", "/uploads?uploads").texts("Upload/UploadId")
        self._complete("/uploads/open", upload_id)
        if self._has("trash", "versioning"):
            self._command("trash", "restore", "trash/deleted", "--yes")
            for target in ("/snapshots/kept", "/sharded/12-later", "/source/later"):
                self.send("PUT", target, b"after the upgrade")
        if self._has("native", "versioning"):
            (upload_id,) = self.send("GET", "/native?uploads").texts("Upload/UploadId")
            self.send("PUT", f"/native/open?partNumber=2&uploadId={upload_id}", b"after the upgrade")
            self._complete("/native/open", upload_id)
            for bucket in ("suspended", "converted", "linked"):
                etag = self.send("HEAD", f"/{bucket}/kept").headers["etag"]
                self.send("PUT", f"/{bucket}/kept", b"after the upgrade", {"If-Match": etag})
        self.check_continued_work()

    def check_continued_work(self) -> None:
        assert self.send("GET", "/uploads/open").body == b"part 1part 2"
        if self._has("trash", "versioning"):
            assert self.send("GET", "/trash/deleted").body == b"in the trash"
            assert self.send("GET", "/snapshots/kept").body == b"after the upgrade"
            assert self.send("GET", "/snapshots--monday-s3alias/kept").body == b"on monday"
            assert len(self._s3.keys("/sharded")) == _SHARDED_NAMES + 1
            eventually(
                lambda: self._s3.get("/replica/later").body == b"after the upgrade", "the stored rule replicates"
            )
            eventually(lambda: self._replication_status("/source/existing") == "COMPLETED", "the copy is confirmed")
            assert self._replication_status("/replica/existing") == "REPLICA"
        if self._has("native", "versioning"):
            assert self.send("GET", "/native/open").body == b"replacedafter the upgrade"
            for bucket, count in {"suspended": 2, "converted": 4, "linked": 4}.items():
                assert self.send("GET", f"/{bucket}/kept").body == b"after the upgrade"
                assert self.send("GET", f"/{bucket}?versions").texts("Version/Key").count("kept") == count

    def send(self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None) -> Answer:
        digest = {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()} if body else {}
        answer = self._s3.ask(method, target, body, digest | (headers or {}))
        assert answer.status < 300 and not answer.code, (method, target, answer)
        return answer

    def _versions(self) -> None:
        self.send("PUT", "/versions")
        self.send("PUT", "/versions/kept", b"from before versioning", {"x-amz-meta-colour": "red"})
        self._versioned("versions")
        self.send("PUT", "/versions/kept", b"second", {"x-amz-tagging": "a=1", "x-amz-checksum-crc32": "th8RaQ=="})
        self.send("PUT", "/versions/kept", b"third", {"x-amz-tagging": "b=2"})
        self.send("PUT", "/versions/removed", b"removed")
        self.send("DELETE", "/versions/removed")
        rule = "<Filter/><Status>Enabled</Status><Expiration><Days>36500</Days></Expiration>"
        lifecycle = f"<LifecycleConfiguration><Rule><ID>century</ID>{rule}</Rule></LifecycleConfiguration>"
        self.send("PUT", "/versions?lifecycle", lifecycle.encode())
        self._further += [_signed("/versions/kept?tagging"), _signed("/versions/removed")]

    def _uploads(self) -> None:
        self.send("PUT", "/uploads")
        self._upload("/uploads/complete")
        self._further.append(_signed("/uploads/complete?partNumber=2"))
        self._further.append(_signed(f"/uploads/open?uploadId={self._begin('/uploads/open')}"))

    def _locks(self) -> None:
        self.send("PUT", "/locks", headers={"x-amz-bucket-object-lock-enabled": "true"})
        retention = {
            "x-amz-object-lock-mode": "COMPLIANCE",
            "x-amz-object-lock-retain-until-date": "2100-01-01T00:00:00Z",
        }
        for name, headers in {"retained": retention, "held": {"x-amz-object-lock-legal-hold": "ON"}}.items():
            version = self.send("PUT", f"/locks/{name}", b"locked", headers).headers["x-amz-version-id"]
            self._refused(_signed(f"/locks/{name}?versionId={version}", "DELETE"))

    def _encryption(self) -> None:
        sse = {"x-amz-server-side-encryption": "AES256"}
        self.send("PUT", "/encrypted")
        self.send("PUT", "/encrypted/by-the-store", b"a secret", sse | {"x-amz-meta-colour": "invisible"})
        self.send("PUT", "/encrypted/by-the-client", b"another secret", _SSE_C)
        self._upload("/encrypted/parts", sse)
        self._further.append(_signed("/encrypted/by-the-client", headers=_SSE_C))

    def _identities(self) -> None:
        """A user may read everything but the bucket whose policy denies it."""
        added = self._command("iam", "user", "add", "app", "--policy", "AmazonS3ReadOnlyAccess", "--json", "--secrets")
        deny = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::uploads/*"}
        deny["Principal"] = {"AWS": "arn:aws:iam::s3:user/app"}
        self.send("PUT", "/uploads?policy", json.dumps({"Version": "2012-10-17", "Statement": [deny]}).encode())
        login = {"user": json.loads(added)["access_key"], "secret": json.loads(added)["secret_key"]}
        self._further.append(Question("/versions/kept", **login))
        self._refused(Question("/uploads/complete", **login))
        self._refused(Question("/versions/kept", "DELETE", **login))

    def _undo(self) -> None:
        self.send("PUT", "/trash")
        self._command("bucket", "set", "trash", "--trash", "36500d")
        self.send("PUT", "/trash/deleted", b"in the trash")
        self.send("DELETE", "/trash/deleted")
        self.send("PUT", "/snapshots")
        self._versioned("snapshots")
        version = self.send("PUT", "/snapshots/kept", b"on monday").headers["x-amz-version-id"]
        self.send("PUT", "/snapshots/restored", b"good")
        self._command("snapshot", "create", "snapshots", "monday")
        for name in ("kept", "restored", "later"):
            self.send("PUT", f"/snapshots/{name}", b"on tuesday")
        self._command("restore", "snapshots/restored", "--to", "monday", "--yes")
        self._further += [_signed(f"/snapshots--monday-s3alias{each}") for each in ("?list-type=2", "/kept", "/later")]
        self._refused(_signed(f"/snapshots/kept?versionId={version}", "DELETE"))

    def _shards(self) -> None:
        self.send("PUT", "/sharded")
        for number in range(_SHARDED_NAMES):
            self.send("PUT", f"/sharded/{number:02}", b"")

    def _replication(self) -> None:
        for bucket in ("source", "replica"):
            self.send("PUT", f"/{bucket}")
            self._versioned(bucket)
        self.send("PUT", "/source/existing", b"from before the rule")
        keys = {"OBJSTORE_TARGET_ACCESS_KEY": USER, "OBJSTORE_TARGET_SECRET_KEY": KEY}
        target = ("replicate", "target", "add", "itself", self._cluster.endpoint, "--allow", "AUTH_s3")
        with mock.patch.dict(os.environ, keys):
            code, _, error = self._cluster.objstore(*target, "--cluster", self._cluster.directory.root)
        assert code == 0, error
        self._command("replicate", "add", "source", "itself/replica", "--deletions")
        self._upload("/source/parts")
        for name in ("existing", "parts"):
            eventually(lambda name=name: self._s3.head(f"/replica/{name}").status == 200, f"{name} is replicated")

    def _native_uploads(self) -> None:
        """Stores nested manifests, and leaves an open upload with a replaced part."""
        self.send("PUT", "/native")
        self._versioned("native")
        self._complete("/native/nested", self._begin("/native/nested", part_count=_NESTED_PARTS))
        self.send("DELETE", f"/native/aborted?uploadId={self._begin('/native/aborted')}")
        upload_id = self._begin("/native/open")
        self.send("PUT", f"/native/open?partNumber=1&uploadId={upload_id}", b"replaced")
        self._further += [
            _signed(f"/native/open?uploadId={upload_id}"),
            _signed(f"/native/nested?partNumber={_NESTED_PARTS}"),
            _signed("/native/nested?attributes", headers={"x-amz-object-attributes": "ObjectParts,ObjectSize"}),
        ]

    def _null_entries(self) -> None:
        self._history("suspended")
        self._versioned("suspended", "Suspended")
        (newest, *_) = self.send("GET", "/suspended?versions").texts("Version/VersionId")
        self.send("DELETE", f"/suspended/kept?versionId={newest}")
        self.send("PUT", "/suspended/kept", b"while suspended")
        self.send("DELETE", "/suspended/removed")

    def _conversions(self) -> None:
        """Converts one bucket to Swift's format, and another there and back."""
        for bucket, formats in {"linked": ("swift",), "converted": ("swift", "native")}.items():
            self._history(bucket)
            for each in formats:
                self._command("bucket", "convert", bucket, "--to", each)

    def _history(self, bucket: str) -> None:
        """Creates a bucket whose key `kept` has a null version and two others, and whose key `removed` is deleted."""
        self.send("PUT", f"/{bucket}")
        etag = self.send("PUT", f"/{bucket}/kept", b"from before versioning", {"If-None-Match": "*"}).headers["etag"]
        self._versioned(bucket)
        self.send("PUT", f"/{bucket}/kept", b"second", {"If-Match": etag})
        self._upload(f"/{bucket}/kept")
        self.send("PUT", f"/{bucket}/removed", b"removed")
        self.send("DELETE", f"/{bucket}/removed")

    def _versioned(self, bucket: str, status: str = "Enabled") -> None:
        document = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.send("PUT", f"/{bucket}?versioning", document.encode())

    def _upload(self, target: str, headers: dict[str, str] | None = None) -> None:
        self._complete(target, self._begin(target, headers))

    def _begin(self, target: str, headers: dict[str, str] | None = None, part_count: int = 2) -> str:
        (upload_id,) = self.send("POST", f"{target}?uploads", headers=headers).texts("UploadId")
        for number in range(1, part_count + 1):
            self.send("PUT", f"{target}?partNumber={number}&uploadId={upload_id}", b"part %d" % number)
        return upload_id

    def _complete(self, target: str, upload_id: str) -> None:
        etags = enumerate(self.send("GET", f"{target}?uploadId={upload_id}").texts("Part/ETag"), 1)
        parts = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>" for number, etag in etags)
        document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        self.send("POST", f"{target}?uploadId={upload_id}", document.encode())

    def _refused(self, question: Question) -> None:
        eventually(lambda: answers.ask(self._cluster, question).status == 403, f"{question} is refused")
        self._further.append(question)

    def _replication_status(self, target: str) -> str | None:
        return self.send("HEAD", target).headers.get("x-amz-replication-status")

    def _has(self, bucket: str, setting: str) -> bool:
        return self._s3.get(f"/{bucket}?{setting}").status == 200

    def _command(self, *words: str) -> str:
        login = ("--auth", self._cluster.auth_url, "--user", USER, "--key", KEY)
        code, output, error = self._cluster.objstore(*words, *login)
        assert code == 0, (words, output, error)
        return output


def eventually(condition: Callable[[], object], what: str) -> None:
    """Waits for the daemons, and polls so rarely that it does not slow them down."""
    until(condition, what, patience_s=5 * PATIENCE_S, poll_s=1)


def is_sharded(cluster: Cluster) -> bool:
    """Returns whether every replica of the bucket `sharded` knows that its rows are in shards."""
    ring = load(cluster.directory.etc / "container.ring.gz")
    partition = ring.partition(load_cluster(cluster.directory.etc).secrets.digest("AUTH_s3", "sharded"))
    heads = (
        cluster.ask("HEAD", f"/{node.name}/{partition}/AUTH_s3/sharded", address=node.address)
        for node in ring.primaries(partition)
    )
    return all(container_info.is_sharded({name.lower(): value for name, value in head.headers}) for head in heads)


def _signed(target: str, method: str = "GET", headers: dict[str, str] | None = None) -> Question:
    return Question(target, method, USER, headers or {}, secret=KEY)
