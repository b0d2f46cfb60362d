"""Form uploads and the bypass of governance mode under identity policies and session policies."""

import hashlib
from base64 import b64encode

import pytest

from tests.s3.bucket_settings import elements
from tests.s3.forms import CONTENT_TYPE, form_body, signed_fields
from tests.support.both_apis import Site
from tests.support.iam import OWNER, Iam, allow, deny, policy, trusting
from tests.support.object_lock import BYPASS, HELD, WITH_LOCK, lock_configuration, retained

pytestmark = [pytest.mark.cluster, pytest.mark.long]

BYPASS_ACTION = "s3:BypassGovernanceRetention"
REMOVES = ["s3:DeleteObjectVersion", "s3:PutObjectRetention"]
EVERYTHING = allow("s3:*")


@pytest.fixture(scope="module")
def site(running_nodes):
    return Site(running_nodes.proxy())


@pytest.fixture(scope="module")
def iam(site):
    return Iam(site)


@pytest.fixture(scope="module")
def locked(site):
    """A bucket with a default retention in governance mode."""
    name = site.bucket(**WITH_LOCK)
    configuration = lock_configuration("<Mode>GOVERNANCE</Mode><Days>1</Days>")
    assert site.s3(OWNER, "PUT", f"/{name}?object-lock", configuration).status == 200
    return f"/{name}"


def signer_with(iam, statements, session=None):
    """Returns a user with these statements or, with the statement of a session policy, the session of such a role."""
    if session is None:
        return iam.user(*statements)[1]
    role = iam.role(trusting({"AWS": "main"}), *statements)
    return iam.sts("AssumeRole", RoleArn=role, Policy=policy(session)).signer


def upload(site, signer, bucket, fields=()):
    signed = signed_fields(signer, bucket, {"key": "form", **dict(fields)})
    body = form_body([*signed.items(), ("file", b"content", "file.txt")])
    return site.s3(None, "POST", bucket, body, content_type=CONTENT_TYPE)


BYPASSES = {
    "no permission": ([allow(REMOVES)], None, False),
    "permission": ([allow([*REMOVES, BYPASS_ACTION])], None, True),
    "only the bypass": ([allow(BYPASS_ACTION)], None, False),
    "denied": ([EVERYTHING, deny(BYPASS_ACTION)], None, False),
    "another key": ([allow(REMOVES), allow(BYPASS_ACTION, "arn:aws:s3:::*/other")], None, False),
    "this key": ([allow(REMOVES), allow(BYPASS_ACTION, "arn:aws:s3:::*/k")], None, True),
    "only the role": ([EVERYTHING], allow(REMOVES), False),
    "only the session": ([allow(REMOVES)], EVERYTHING, False),
    "role and session": ([EVERYTHING], allow([*REMOVES, BYPASS_ACTION]), True),
}


@pytest.mark.parametrize(("statements", "session", "is_allowed"), BYPASSES.values(), ids=BYPASSES)
def test_every_operation_needs_the_permission_to_bypass(site, iam, locked, statements, session, is_allowed):
    signer = signer_with(iam, statements, session)
    versions = [site.s3(OWNER, "PUT", f"{locked}/k").headers["x-amz-version-id"] for _ in range(3)]
    targets = [f"{locked}/k?versionId={version}" for version in versions]
    site.s3(signer, "DELETE", targets[0], **BYPASS)
    body = elements(Delete=elements(Object=elements(Key="k", VersionId=versions[1]))).encode()
    md5 = b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
    assert site.s3(signer, "POST", f"{locked}?delete", body, content_md5=md5, **BYPASS).status == 200
    site.s3(signer, "PUT", f"{targets[2]}&retention", b"<Retention/>", **BYPASS)
    is_retained = ["x-amz-object-lock-mode" in site.s3(OWNER, "HEAD", target).headers for target in targets]
    assert is_retained == [not is_allowed] * 3


INFREQUENT = {"x-amz-storage-class": "STANDARD_IA"}
ONLY_INFREQUENT = allow("s3:PutObject", Condition={"StringEquals": {"s3:x-amz-storage-class": "STANDARD_IA"}})
FORMS = {
    "upload": ([allow("s3:PutObject")], None, {}, 204),
    "reader": ([allow("s3:GetObject")], None, {}, 403),
    "session": ([EVERYTHING], allow("s3:PutObject"), {}, 204),
    "reading session": ([EVERYTHING], allow("s3:GetObject"), {}, 403),
    "retention without permission": ([allow("s3:PutObject")], None, retained("GOVERNANCE", 2), 403),
    "retention": ([allow(["s3:PutObject", "s3:PutObjectRetention"])], None, retained("GOVERNANCE", 2), 204),
    "legal hold without permission": ([allow(["s3:PutObject", "s3:PutObjectRetention"])], None, HELD, 403),
    "ACL without permission": ([allow("s3:PutObject")], None, {"acl": "public-read"}, 403),
    "original time": ([EVERYTHING], None, {"x-amz-objstore-modified": "1500000000"}, 403),
    "required storage class": ([ONLY_INFREQUENT], None, INFREQUENT, 204),
    "other storage class": ([ONLY_INFREQUENT], None, {}, 403),
}


@pytest.mark.parametrize(("statements", "session", "fields", "status"), FORMS.values(), ids=FORMS)
def test_a_form_has_the_permissions_of_its_signer(site, iam, locked, statements, session, fields, status):
    before = site.s3(OWNER, "HEAD", f"{locked}/form").headers.get("x-amz-version-id")
    assert upload(site, signer_with(iam, statements, session), locked, fields).status == status
    stored = site.s3(OWNER, "HEAD", f"{locked}/form").headers
    assert (stored.get("x-amz-version-id") != before) == (status == 204)
    if status == 204:
        assert stored["x-amz-object-lock-mode"] == "GOVERNANCE" and fields.items() <= stored.items()


def test_a_form_is_refused_once_its_access_key_is_deleted(site, iam, locked):
    name, signer = iam.user(EVERYTHING)
    assert upload(site, signer, locked).status == 204
    iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    assert b"InvalidAccessKeyId" in upload(site, signer, locked).body
