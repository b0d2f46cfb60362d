"""Bucket and object ACLs, ownership, and blocked public access.

Buckets are created with x-amz-object-ownership: ObjectWriter, without which AWS accepts no ACLs.
"""

import pytest

from tests.s3.differences import minio_differs
from tests.s3.uploads import Upload

pytestmark = pytest.mark.cluster

NO_ACLS = "MinIO does not implement ACLs: it ignores or refuses them. The API reference describes them all."
NO_CONTROLS = "MinIO has neither object ownership nor the public access block. The API reference describes both."

TAKES_ACLS = {"x-amz-object-ownership": "ObjectWriter"}
ALL, KNOWN = (f"http://acs.amazonaws.com/groups/global/{name}" for name in ("AllUsers", "AuthenticatedUsers"))
ACLS = {
    "private": [],
    "public-read": [("READ", ALL)],
    "public-read-write": [("READ", ALL), ("WRITE", ALL)],
    "authenticated-read": [("READ", KNOWN)],
}


@pytest.fixture(scope="module")
def made(main, new_name):
    """Gives the path of a new bucket that takes ACLs; all go at the end."""
    paths = []

    def make(**headers):
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        paths.append(f"/{new_name()}")
        answer = main.put(paths[-1], headers=TAKES_ACLS | named)
        assert answer.status == 200, answer
        return paths[-1]

    yield make
    for path in paths:
        main.empty(path)
        assert main.delete(path).status == 204


@pytest.fixture(scope="module", params=ACLS)
def opened(request, made, main):
    """(canned ACL, the path of a bucket that has it and an object of each)."""
    path = made(x_amz_acl=request.param)
    for acl in ACLS:
        assert main.put(f"{path}/{acl}", acl.encode(), {"x-amz-acl": acl}).status == 200
    return request.param, path


@pytest.fixture(params=["alt", "nobody"])
def who(request):
    """The name and client of a caller other than the owner."""
    return request.param, request.getfixturevalue(request.param)


def grants(answer):
    """[(permission, id or URI)]"""
    assert answer.status == 200, answer
    return [
        (each.findtext("Permission"), each.findtext("Grantee/ID") or each.findtext("Grantee/URI"))
        for each in answer.xml.findall("AccessControlList/Grant")
    ]


def owner(answer):
    return answer.xml.findtext("Owner/ID")


def status(is_allowed):
    return 200 if is_allowed else 403


@pytest.mark.sampled
@pytest.mark.parametrize("acl", ACLS)
@minio_differs("403 == 200", NO_ACLS, cases="nobody-public")
def test_who_reads_an_object(opened, who, acl):
    """Its own ACL decides, whatever the bucket's says."""
    name, client = who
    answer = client.get(f"{opened[1]}/{acl}")
    assert answer.status == status(acl.startswith("public") or (acl, name) == ("authenticated-read", "alt"))
    assert answer.status == client.head(f"{opened[1]}/{acl}").status


@pytest.mark.sampled
@minio_differs("403 == 200", NO_ACLS, cases="^public.*nobody")
def test_who_lists_a_bucket(opened, who):
    (acl, path), (name, client) = opened, who
    expected = status(acl.startswith("public") or (acl, name) == ("authenticated-read", "alt"))
    assert client.get(path).status == client.get(path, list_type=2).status == client.head(path).status == expected
    assert client.get(f"{path}/gone").status == (404 if expected == 200 else 403)


@minio_differs("403 == 200", NO_ACLS, cases="write-nobody")
def test_who_writes_to_a_bucket(opened, who):
    (acl, path), (name, client) = opened, who
    is_allowed = acl == "public-read-write"
    assert client.put(f"{path}/by-{name}", b"x").status == status(is_allowed)
    assert client.delete(f"{path}/by-{name}").status == (204 if is_allowed else 403)
    assert client.delete(path).status == 403


@minio_differs("FULL_CONTROL', None", NO_ACLS)
def test_what_a_canned_acl_says(opened, main):
    acl, path = opened
    answer = main.get(f"{path}?acl")
    assert grants(answer) == [*ACLS[acl], ("FULL_CONTROL", owner(answer))]
    for each, expected in ACLS.items():
        answer = main.get(f"{path}/{each}?acl")
        assert grants(answer) == [*expected, ("FULL_CONTROL", owner(answer))]


@pytest.mark.sampled
def test_nobody_else_sees_or_sets_an_acl(opened, who):
    _, client = who
    for target in (opened[1], f"{opened[1]}/public-read"):
        assert client.get(f"{target}?acl").status == 403
        assert client.put(f"{target}?acl", headers={"x-amz-acl": "public-read"}).status == 403


@pytest.fixture(scope="module")
def alt_id(alt, new_name):
    """What ACLs call alt."""
    name = f"/{new_name()}"
    alt.put(name)
    try:
        return owner(alt.get(f"{name}?acl"))
    finally:
        alt.delete(name)


GRANTED = {
    "READ": {"list"},
    "WRITE": {"write"},
    "READ_ACP": {"see"},
    "WRITE_ACP": {"set"},
    "FULL_CONTROL": {"list", "write", "see", "set"},
}


@pytest.mark.sampled
@pytest.mark.parametrize("form", ["header", "document"])
@pytest.mark.parametrize("permission", GRANTED)
def test_one_permission_on_a_bucket(main, alt, alt_id, made, permission, form):
    path = made()
    own = main.get(f"{path}?acl")
    if form == "header":
        header = f"x-amz-grant-{permission.lower().replace('_', '-')}"
        both = f'id="{owner(own)}", id="{alt_id}"' if permission == "FULL_CONTROL" else f'id="{alt_id}"'
        answer = main.put(f"{path}?acl", headers={header: both})
    else:
        added = own.body.replace(
            b"</AccessControlList>",
            b'<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"><ID>'
            + f"{alt_id}</ID></Grantee><Permission>{permission}</Permission></Grant></AccessControlList>".encode(),
        )
        answer = main.put(f"{path}?acl", added)
    assert answer.status == 200, answer
    assert (permission, alt_id) in grants(main.get(f"{path}?acl"))
    can = {
        "list": alt.get(path).status == 200,
        "write": alt.put(f"{path}/o", b"x").status == 200,
        "see": alt.get(f"{path}?acl").status == 200,
    }
    can["set"] = alt.put(f"{path}?acl", headers={"x-amz-acl": "private"}).status == 200
    assert {name for name, is_so in can.items() if is_so} == GRANTED[permission]


@pytest.mark.sampled
@pytest.mark.parametrize("permission", GRANTED)
def test_one_permission_on_an_object(main, alt, alt_id, made, permission):
    key = f"{made()}/o"
    headers = {f"x-amz-grant-{permission.lower().replace('_', '-')}": f"id={alt_id}"}
    assert main.put(key, b"x", headers).status == 200
    assert alt.get(key).status == status(permission in ("READ", "FULL_CONTROL"))
    assert alt.get(f"{key}?acl").status == status(permission in ("READ_ACP", "FULL_CONTROL"))
    assert alt.put(key, b"y").status == alt.delete(key).status == 403
    answer = alt.put(f"{key}?acl", headers={"x-amz-acl": "public-read"})
    assert answer.status == status(permission in ("WRITE_ACP", "FULL_CONTROL"))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("headers", "code"),
    [
        ({"x-amz-acl": "public-ready"}, "InvalidArgument"),
        ({"x-amz-grant-read": "uri=http://example.com/everybody"}, "InvalidArgument"),
        ({"x-amz-grant-read": "id=no-such-account"}, "InvalidArgument"),
        ({"x-amz-acl": "private", "x-amz-grant-read": f"uri={ALL}"}, "InvalidRequest"),
    ],
)
@minio_differs("== 'Invalid", NO_ACLS)
def test_headers_that_are_no_acl(main, made, headers, code):
    path = made()
    for target in (f"{path}?acl", f"{path}/o"):
        assert main.put(target, headers=headers).code == code
    assert main.get(f"{path}/o").status == 404


@pytest.mark.sampled
@pytest.mark.parametrize(
    "grantee", ["no-such-account", "no-such-account:ann", "a/b", "x" * 300], ids=lambda id: id[:20]
)
@minio_differs(r"\(200, ''\)", NO_ACLS)
def test_a_document_cannot_grant_to_an_unknown_account(main, made, grantee):
    path = made()
    before = main.get(f"{path}?acl")
    document = before.body.replace(
        b"</AccessControlList>",
        b'<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"><ID>'
        + f"{grantee}</ID></Grantee><Permission>READ</Permission></Grant></AccessControlList>".encode(),
    )
    answer = main.put(f"{path}?acl", document)
    assert (answer.status, answer.code) == (400, "InvalidArgument")
    assert grants(main.get(f"{path}?acl")) == grants(before)


@minio_differs("== b'open'", NO_ACLS)
def test_an_object_written_again_is_private_again(main, nobody, made):
    key = f"{made()}/o"
    main.put(key, b"open", {"x-amz-acl": "public-read"})
    assert nobody.get(key).body == b"open"
    main.put(key, b"closed")
    assert nobody.get(key).status == 403


@minio_differs(r"\[403, 403\]", NO_ACLS)
def test_a_copy_gets_no_acl_of_its_source(main, nobody, made):
    path = made()
    main.put(f"{path}/o", b"open", {"x-amz-acl": "public-read"})
    main.put(f"{path}/copy", headers={"x-amz-copy-source": f"{path}/o"})
    main.put(f"{path}/open", headers={"x-amz-copy-source": f"{path}/o", "x-amz-acl": "public-read"})
    assert [nobody.get(f"{path}/{key}").status for key in ("copy", "open")] == [403, 200]


@minio_differs("== b'open'", NO_ACLS)
def test_an_object_of_parts_has_the_acl_that_its_upload_began_with(main, nobody, made):
    key = f"{made()}/o"
    upload = main.ask("POST", f"{key}?uploads", headers={"x-amz-acl": "public-read"}).texts("UploadId")[0]
    etag = main.put(f"{key}?partNumber=1&uploadId={upload}", b"open").headers["etag"]
    parts = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert nobody.get(key).status == 403
    assert main.ask("POST", f"{key}?uploadId={upload}", parts.encode()).status == 200
    assert nobody.get(key).body == b"open"
    assert main.put(f"{key}?acl", headers={"x-amz-acl": "private"}).status == 200
    assert (nobody.get(key).status, main.get(key).body) == (403, b"open")


@minio_differs("501 == 200", NO_ACLS)
def test_an_older_version_has_an_acl_of_its_own(main, nobody, made):
    path = made()
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    assert main.put(f"{path}?versioning", enabled).status == 200
    old = main.put(f"{path}/o", b"old").headers["x-amz-version-id"]
    new = main.put(f"{path}/o", b"new").headers["x-amz-version-id"]
    try:
        assert main.put(f"{path}/o?acl&versionId={old}", headers={"x-amz-acl": "public-read"}).status == 200
        assert nobody.get(f"{path}/o?versionId={old}").body == b"old"
        assert nobody.get(f"{path}/o").status == nobody.get(f"{path}/o?versionId={new}").status == 403
        assert len(grants(main.get(f"{path}/o?acl&versionId={old}"))) == 2
        assert len(grants(main.get(f"{path}/o?acl"))) == 1
    finally:
        for version in (old, new):
            main.delete(f"{path}/o?versionId={version}")


@minio_differs("501 == 200", NO_ACLS)
def test_an_acl_changes_and_the_object_stays(main, nobody, made):
    key = f"{made()}/o"
    before = main.put(key, b"x", {"x-amz-meta-color": "red", "content-type": "text/plain", "cache-control": "no-store"})
    assert main.put(f"{key}?acl", headers={"x-amz-acl": "public-read"}).status == 200
    found = nobody.get(key)
    assert (found.body, found.headers["etag"]) == (b"x", before.headers["etag"])
    told = [found.headers[name] for name in ("x-amz-meta-color", "content-type", "cache-control")]
    assert told == ["red", "text/plain", "no-store"]


# Ownership and blocked access

OWNERSHIP = "<OwnershipControls><Rule><ObjectOwnership>{}</ObjectOwnership></Rule></OwnershipControls>"


@pytest.mark.parametrize("ownership", ["ObjectWriter", "BucketOwnerPreferred", "BucketOwnerEnforced"])
@minio_differs("400 == 200", NO_CONTROLS)
def test_ownership_controls(main, made, ownership):
    path = made()
    assert main.put(f"{path}?ownershipControls", OWNERSHIP.format(ownership).encode()).status == 200
    assert main.get(f"{path}?ownershipControls").texts("Rule/ObjectOwnership") == [ownership]
    assert main.delete(f"{path}?ownershipControls").status == 204
    assert main.get(f"{path}?ownershipControls").code == "OwnershipControlsNotFoundError"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("ownership", "headers", "is_writers"),
    [
        ("ObjectWriter", {}, True),
        ("ObjectWriter", {"x-amz-acl": "bucket-owner-full-control"}, True),
        ("BucketOwnerPreferred", {}, True),
        ("BucketOwnerPreferred", {"x-amz-acl": "bucket-owner-full-control"}, False),
    ],
    ids=["writer", "writer-grants", "preferred", "preferred-gives-away"],
)
def test_who_owns_the_multipart_upload_of_another_account(main, alt, alt_id, made, ownership, headers, is_writers):
    path = made(x_amz_object_ownership=ownership, x_amz_acl="public-read-write")
    expected = alt_id if is_writers else owner(main.get(f"{path}?acl"))
    upload = Upload(alt, f"{path}/o", headers)
    upload.put(1, b"x")
    for listing, prefix in ((main.get(f"{path}?uploads"), "Upload/"), (main.get(f"{path}/o?uploadId={upload.id}"), "")):
        assert (listing.texts(f"{prefix}Initiator/ID"), listing.texts(f"{prefix}Owner/ID")) == ([alt_id], [expected])
    assert upload.complete().status == 200
    assert owner((alt if is_writers else main).get(f"{path}/o?acl")) == expected


@minio_differs("NotImplemented", NO_CONTROLS)
def test_a_bucket_whose_owner_owns_everything_takes_no_acls(main, new_name):
    path = f"/{new_name()}"
    assert main.put(path, headers={"x-amz-object-ownership": "BucketOwnerEnforced"}).status == 200
    for target in (f"{path}?acl", f"{path}/o"):
        assert main.put(target, headers={"x-amz-acl": "public-read"}).code == "AccessControlListNotSupported"
    assert main.put(f"{path}/o", headers={"x-amz-acl": "bucket-owner-full-control"}).status == 200
    main.empty(path)
    main.delete(path)


@pytest.mark.parametrize("target", ["", "/o"])
@minio_differs("400 == 200", NO_CONTROLS)
def test_public_acls_that_are_blocked(main, made, target):
    path = made()
    document = (
        b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"
    )
    assert main.put(f"{path}?publicAccessBlock", document).status == 200
    main.put(f"{path}/o", b"x")
    assert main.put(f"{path}{target}?acl", headers={"x-amz-acl": "public-read"}).code == "AccessDenied"
    assert main.put(f"{path}{target}?acl", headers={"x-amz-acl": "private"}).status == 200


@minio_differs(r"\[403, 403\]", NO_ACLS)
def test_public_acls_that_are_ignored(main, nobody, made):
    path = made(x_amz_acl="public-read")
    main.put(f"{path}/o", b"x", {"x-amz-acl": "public-read"})
    assert [nobody.get(target).status for target in (path, f"{path}/o")] == [200, 200]
    document = (
        b"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>"
    )
    main.put(f"{path}?publicAccessBlock", document)
    assert [nobody.get(target).status for target in (path, f"{path}/o")] == [403, 403]
    assert main.delete(f"{path}?publicAccessBlock").status == 204
    assert nobody.get(path).status == 200


@pytest.mark.long
def test_creating_a_bucket_again_with_another_acl_is_refused(main, nobody, made, is_ours):
    if not is_ours:
        pytest.skip("the response depends on the endpoint's region")
    private, public = made(), made(x_amz_acl="public-read")
    assert main.put(private, headers={"x-amz-acl": "public-read"}).code == "BucketAlreadyOwnedByYou"
    assert main.put(public, headers={"x-amz-acl": "public-read-write"}).code == "BucketAlreadyOwnedByYou"
    for headers in ({}, {"x-amz-acl": "private"}, {"x-amz-acl": "public-read"}):
        assert main.put(public, headers=headers).status == 200
    assert (nobody.get(private).status, nobody.get(public).status) == (403, 200)
