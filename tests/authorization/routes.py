"""Every route on which a version is created, changed, read or removed. test_admission.py applies each rule to them.

A route prepares the key `k` of a Case, and returns the function that makes the attempt and reports its success. The
rule is set between the two.
"""

import gzip
import hashlib
import hmac
import io
import json
import tarfile
import time
from base64 import b64encode
from dataclasses import dataclass
from functools import partial

from objstore.core.replicas import SITE_PEER
from objstore.core.snapshots import alias_of
from objstore.proxy.authz.admission import AccessRoute, VersionEffect
from tests.s3.forms import CONTENT_TYPE, form_body, signed_fields
from tests.s3.signing import Signer
from tests.support.lifecycle import configuration, noncurrent, rule
from tests.support.replicas import OWNER, ReplicaBucket, SiteTransport, texts

BODY = b"0123456789" * 100
MEMBER = "main:member"
_TEMP_URL_KEY = "key"


class Case(ReplicaBucket):
    """A versioned bucket of the owner, who also makes the attempts.

    is_public: The attempt gives its version the ACL public-read.
    is_link: The attempt stores a symlink to the key `target` instead of BODY.
    is_held: The version that the attempt changes or removes has a legal hold.
    """

    def __init__(self, world, mode="Enabled", *, is_public=False, is_link=False, is_held=False):
        super().__init__(world.site, mode)
        self.world, self.mode, self.is_link, self.is_held = world, mode, is_link, is_held
        self.acl = {"x_amz_acl": "public-read"} if is_public else {}

    def swift(self, method, query="", body=b"", key="k", **headers):
        return self.site.swift(OWNER, method, f"/{self.name}/{key}".removesuffix("/"), body, query, **headers)

    def store(self, bucket=None):
        """Stores the wanted version as a client, and returns it."""
        bucket = bucket or self
        if not self.is_link:
            return bucket.put(BODY, **self.acl)
        assert self.site.swift(OWNER, "PUT", f"/{bucket.name}/k", x_symlink_target=self.target).status == 201
        return bucket.source.versions("k")[-1]

    def existing(self):
        """Stores the version that an attempt changes, reads or removes."""
        return self.put(BODY, **({"x_amz_object_lock_legal_hold": "ON"} if self.is_held else {}))

    @property
    def target(self):
        return f"{self.name}/target"

    def signature(self, message):
        self.swift("POST", key="", x_container_meta_temp_url_key=_TEMP_URL_KEY)
        return hmac.digest(_TEMP_URL_KEY.encode(), message.encode(), "sha256").hex()


@dataclass(frozen=True)
class Route:
    """action: The action whose Deny refuses the attempt."""

    prepare: object
    effect: VersionEffect
    kind: AccessRoute
    action: str


ROUTES = {}


def route(effect, action, kind=AccessRoute.CLIENT):
    def register(prepare):
        ROUTES[prepare.__name__] = Route(prepare, effect, kind, f"s3:{action}")
        return prepare

    return register


creates, changes, reads, removes = (partial(route, effect) for effect in VersionEffect)


def _attempt(send, *arguments, **headers):
    def succeeds():
        answer = send(*arguments, **headers)
        assert answer.status < 500, answer
        return answer.status < 300 and b"<Error>" not in answer.body

    return succeeds


def _bulk_attempt(send, *arguments, **headers):
    return lambda: json.loads(send(*arguments, accept="application/json", **headers).body)["Response Status"] < "3"


def _sent(case, source, version):
    return lambda: case.take(source, version) == ["applied"]


class _PairedSite:
    """Delivers a sender's requests as the paired site does: without a signature, and under the account's path."""

    def __init__(self, site):
        self._site = site

    def request(self, method, path, headers, body, query):
        return self._site.request(method, f"/v1/AUTH_main{path}", {}, body, query, environ={SITE_PEER: True})


def _sent_by_site(case, source, version):
    case.transport = SiteTransport(_PairedSite(case.site))
    return _sent(case, source, version)


def _md5(body):
    return b64encode(hashlib.md5(body).digest()).decode()


# Creating


@creates("PutObject")
def s3_put(case):
    return _attempt(case.s3, "PUT", "", BODY, **case.acl)


@creates("PutObject")
def s3_multipart_upload(case):
    def upload():
        if (begun := case.s3("POST", "uploads", **case.acl)).status != 200:
            return begun
        upload = f"uploadId={texts(begun, 'UploadId')[0]}"
        if (part := case.s3("PUT", f"partNumber=1&{upload}", BODY)).status != 200:
            return part
        listed = f"<Part><PartNumber>1</PartNumber><ETag>{part.headers['etag']}</ETag></Part>"
        return case.s3("POST", upload, f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode())

    return _attempt(upload)


@creates("PutObject")
def s3_copy(case):
    case.put(BODY, "source")
    return _attempt(case.s3, "PUT", x_amz_copy_source=f"{case.name}/source", **case.acl)


@creates("PutObject")
def s3_form(case):
    fields = {"key": "k", **({"acl": "public-read"} if case.acl else {})}
    body = form_body([*signed_fields(Signer(OWNER, "secret"), f"/{case.name}", fields).items(), ("file", BODY, "k")])
    return _attempt(case.site.s3, None, "POST", f"/{case.name}", body, content_type=CONTENT_TYPE)


@creates("PutObject")
def swift_put(case):
    if case.is_link:
        return _attempt(case.swift, "PUT", x_symlink_target=case.target)
    return _attempt(case.swift, "PUT", "", BODY)


@creates("PutObject")
def swift_copy(case):
    source = ReplicaBucket(case.site, "")
    case.store(source)
    return _attempt(case.swift, "PUT", "symlink=get", x_copy_from=f"{source.name}/k")


@creates("PutObject")
def swift_temporary_url(case):
    expires = int(time.time()) + 3600
    signature = case.signature(f"PUT\n{expires}\n/v1/AUTH_main/{case.name}/k")
    query = f"temp_url_sig={signature}&temp_url_expires={expires}"
    return _attempt(case.site.swift, None, "PUT", f"/{case.name}/k", BODY, query)


@creates("PutObject")
def swift_form(case):
    fields = {"redirect": "", "max_file_size": "9999", "max_file_count": "1", "expires": str(int(time.time()) + 3600)}
    signature = case.signature("\n".join([f"/v1/AUTH_main/{case.name}/", *fields.values()]))
    body = form_body([*fields.items(), ("signature", signature), ("file", BODY, "k")])
    return _attempt(case.site.swift, None, "POST", f"/{case.name}/", body, content_type=CONTENT_TYPE)


def _archive():
    archive, member = io.BytesIO(), tarfile.TarInfo("k")
    member.size = len(BODY)
    with tarfile.open(fileobj=archive, mode="w") as writer:
        writer.addfile(member, io.BytesIO(BODY))
    return archive.getvalue()


@creates("PutObject")
def swift_archive(case):
    return _bulk_attempt(case.swift, "PUT", "extract-archive=tar", _archive(), "")


@creates("PutObject")
def snowball(case):
    archive = gzip.compress(_archive())
    return _attempt(case.s3, "PUT", "", archive, "all.tgz", x_amz_meta_snowball_auto_extract="true", **case.acl)


@creates("PutObject")
def imported_version(case):
    return _attempt(case.s3, "PUT", "", BODY, x_amz_objstore_modified="1700000000", **case.acl)


def _restore(case, version, query):
    """The user is no owner, because an owner may restore any reference."""
    case.delete()
    assert case.swift("POST", key="", x_container_read=MEMBER, x_container_write=MEMBER).status == 204
    return _attempt(case.site.swift, MEMBER, "PUT", f"/{case.name}/k", b"", f"version-id={version.id}{query}")


@creates("PutObject", AccessRoute.RESTORE)
def restore(case):
    return _restore(case, case.store(), "&restore")


@creates("PutObject", AccessRoute.RESTORE)
def restore_of_parts(case):
    return _restore(case, case.upload({1: BODY[:300], 2: BODY[300:]}, **case.acl), "&restore")


@creates("PutObject", AccessRoute.RESTORE)
def swift_restore(case):
    return _restore(case, case.store(), "")


@creates("ReplicateObject", AccessRoute.SENDER)
def replica(case):
    source = ReplicaBucket(case.site)
    return _sent(case, source, case.store(source))


@creates("ReplicateObject", AccessRoute.SENDER)
def replica_of_parts(case):
    source = ReplicaBucket(case.site)
    return _sent(case, source, source.upload({1: BODY[:300], 2: BODY[300:]}, **case.acl))


@creates("ReplicateObject", AccessRoute.SITE)
def replica_from_site(case):
    source = ReplicaBucket(case.site)
    return _sent_by_site(case, source, case.store(source))


# Changing


@changes("PutObjectVersionAcl")
def s3_acl(case):
    return _attempt(case.s3, "PUT", f"acl&versionId={case.existing().id}", x_amz_acl="public-read")


@changes("PutObjectVersionTagging")
def s3_tags(case):
    body = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    return _attempt(case.s3, "PUT", f"tagging&versionId={case.existing().id}", body)


@changes("DeleteObjectVersionTagging")
def s3_delete_tags(case):
    return _attempt(case.s3, "DELETE", f"tagging&versionId={case.tag(case.existing(), 'a').id}")


def _lockable(case, **headers):
    """Returns a version in a bucket with object lock, which the case's bucket gets if it lacks that."""
    body = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
    case.done("PUT", "object-lock", body, key="")
    return case.put(BODY, **headers)


_RETAINED = {"x_amz_object_lock_mode": "GOVERNANCE", "x_amz_object_lock_retain_until_date": "2200-01-01T00:00:00Z"}


@changes("PutObjectLegalHold")
def s3_legal_hold(case):
    body = b"<LegalHold><Status>ON</Status></LegalHold>"
    return _attempt(case.s3, "PUT", f"legal-hold&versionId={_lockable(case).id}", body)


@changes("PutObjectRetention")
def s3_retention(case):
    """A held version has a longer retention."""
    body = b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01T00:00:00Z</RetainUntilDate></Retention>"
    version = _lockable(case, **(_RETAINED if case.is_held else {}))
    return _attempt(case.s3, "PUT", f"retention&versionId={version.id}", body)


@changes("PutObject")
def swift_post(case):
    case.existing()
    return _attempt(case.swift, "POST", x_object_meta_colour="red")


def _changed_at_source(case):
    """Returns another bucket, and its change of the ACL and the metadata of the case's own version."""
    source, version = ReplicaBucket(case.site, case.mode), case.put(BODY)
    source.take(case, version)
    assert case.site.swift(OWNER, "POST", f"/{source.name}/k", x_object_meta_colour="red").status == 202
    if case.is_held:
        case.change(version, "legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>")
    return source, source.change(version, "acl", x_amz_acl="public-read")


@changes("PutObject", AccessRoute.SENDER)
def replicated_change(case):
    return _sent(case, *_changed_at_source(case))


@changes("PutObject", AccessRoute.SITE)
def change_from_site(case):
    return _sent_by_site(case, *_changed_at_source(case))


# Reading


@reads("GetObject")
def s3_get(case):
    case.existing()
    return _attempt(case.s3, "GET")


@reads("GetObjectVersion")
def s3_get_version(case):
    return _attempt(case.s3, "GET", f"versionId={case.existing().id}")


@reads("GetObject")
def s3_head(case):
    case.existing()
    return _attempt(case.s3, "HEAD")


@reads("GetObjectVersion")
def s3_head_version(case):
    return _attempt(case.s3, "HEAD", f"versionId={case.existing().id}")


@reads("GetObjectVersionAcl")
def s3_get_acl(case):
    return _attempt(case.s3, "GET", f"acl&versionId={case.existing().id}")


@reads("GetObjectVersionAttributes")
def s3_get_attributes(case):
    return _attempt(case.s3, "GET", f"attributes&versionId={case.existing().id}", x_amz_object_attributes="ETag")


@reads("GetObjectVersionTagging")
def s3_get_tags(case):
    return _attempt(case.s3, "GET", f"tagging&versionId={case.existing().id}")


@reads("GetObjectLegalHold")
def s3_get_legal_hold(case):
    return _attempt(case.s3, "GET", f"legal-hold&versionId={_lockable(case, x_amz_object_lock_legal_hold='ON').id}")


@reads("GetObjectRetention")
def s3_get_retention(case):
    return _attempt(case.s3, "GET", f"retention&versionId={_lockable(case, **_RETAINED).id}")


@reads("GetObjectVersion")
def swift_get_version(case):
    return _attempt(case.swift, "GET", f"version-id={case.existing().id}")


@reads("GetObject")
def listed_metadata(case):
    case.put(BODY, x_amz_meta_colour="red")
    return lambda: b">red<" in case.done("GET", "list-type=2&metadata=true", key="").body


def _copy_out(case, source):
    return _attempt(ReplicaBucket(case.site).s3, "PUT", x_amz_copy_source=source)


@reads("GetObjectVersion")
def source_of_copy(case):
    return _copy_out(case, f"{case.name}/k?versionId={case.existing().id}")


@reads("GetObject", AccessRoute.HISTORY)
def s3_earlier_state(case):
    version = case.existing()
    case.delete()
    return _attempt(case.s3, "GET", x_amz_objstore_at=version.id)


@reads("GetObject", AccessRoute.HISTORY)
def swift_earlier_state(case):
    return _attempt(case.swift, "GET", f"at={case.existing().id}")


@reads("GetObject", AccessRoute.HISTORY)
def s3_head_earlier_state(case):
    version = case.existing()
    case.delete()
    return _attempt(case.s3, "HEAD", x_amz_objstore_at=version.id)


def _snapshot(case):
    case.existing()
    case.done("PUT", "snapshots&name=monday", key="")
    return f"{alias_of(case.name, 'monday')}/k"


@reads("GetObject", AccessRoute.HISTORY)
def snapshot(case):
    return _attempt(case.site.s3, OWNER, "GET", f"/{_snapshot(case)}")


@reads("GetObject", AccessRoute.HISTORY)
def head_in_snapshot(case):
    return _attempt(case.site.s3, OWNER, "HEAD", f"/{_snapshot(case)}")


@reads("GetObject", AccessRoute.HISTORY)
def snapshot_as_source_of_copy(case):
    return _copy_out(case, _snapshot(case))


# Removing


@removes("DeleteObjectVersion")
def s3_delete_version(case):
    return _attempt(case.s3, "DELETE", f"versionId={case.existing().id}")


@removes("DeleteObjectVersion")
def s3_delete_objects(case):
    body = f"<Delete><Object><Key>k</Key><VersionId>{case.existing().id}</VersionId></Object></Delete>".encode()
    return _attempt(case.s3, "POST", "delete", body, "", content_md5=_md5(body))


@removes("DeleteObjectVersion")
def swift_delete_version(case):
    return _attempt(case.swift, "DELETE", f"version-id={case.existing().id}")


@removes("DeleteObjectVersion")
def purge(case):
    case.existing()
    return _attempt(case.s3, "DELETE", x_minio_force_delete="true")


def _removed_at_source(case):
    source, version = ReplicaBucket(case.site, case.mode), case.put(BODY)
    source.take(case, version)
    if case.is_held:
        case.change(version, "legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>")
    return source, source.delete(version)


@removes("DeleteObjectVersion", AccessRoute.SENDER)
def replicated_removal(case):
    return _sent(case, *_removed_at_source(case))


@removes("DeleteObjectVersion", AccessRoute.SITE)
def removal_from_site(case):
    return _sent_by_site(case, *_removed_at_source(case))


@removes("DeleteObjectVersion")
def lifecycle(case):
    version = case.existing()
    case.put(b"newer")
    case.done("PUT", "lifecycle", configuration(rule(noncurrent(1))), key="")

    def expires():
        case.world.lifecycle.run(case.name, days=3)
        return case.s3("HEAD", f"versionId={version.id}").status == 404

    return expires
