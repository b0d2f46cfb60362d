"""Every listing names the owner that an object's ACL has, however the object was written."""

import json
from base64 import b64encode
from hashlib import md5
from xml.etree.ElementTree import fromstring

import pytest

from tests.support.both_apis import Site
from tests.support.encryption import encrypting
from tests.support.object_lock import versioning
from tests.support.s3_uploads import wanted
from tests.support.storage_nodes import StorageNodes

MAIN, ALT = "main:owner", "alt:owner"
ACTIONS = ["s3:PutObject", "s3:DeleteObject"]
OWNERS = {"alt-class": "alt", "alt-copy": "alt", "alt-parts": "alt", "alt-put": "alt", "copy": "main", "put": "main"}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1) as running:
        yield running


def shared_bucket(site, is_versioned):
    name = site.bucket(x_amz_object_ownership="ObjectWriter")

    def send(who, method, target, body=b"", **headers):
        answer = site.s3(who, method, f"/{name}{target}", body, **headers)
        assert answer.status < 300, answer
        return answer

    allowed = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::alt:root"}, "Action": ACTIONS}
    send(MAIN, "PUT", "?policy", json.dumps({"Statement": allowed | {"Resource": f"arn:aws:s3:::{name}/*"}}).encode())
    if is_versioned:
        send(MAIN, "PUT", "?versioning", versioning("Enabled"))
    send(MAIN, "PUT", "/put", b"x", x_amz_acl="authenticated-read")
    send(ALT, "PUT", "/alt-put", b"x")
    send(ALT, "PUT", "/alt-class", b"x", x_amz_storage_class="STANDARD_IA")
    send(ALT, "PUT", "/alt-copy", x_amz_copy_source=f"/{name}/put")
    send(MAIN, "PUT", "/copy", x_amz_copy_source=f"/{name}/alt-put")
    upload = fromstring(send(ALT, "POST", "/alt-parts?uploads").body).findtext("{*}UploadId")
    send(ALT, "PUT", f"/alt-parts?partNumber=1&uploadId={upload}", b"x")
    send(ALT, "POST", f"/alt-parts?uploadId={upload}", wanted({1: md5(b"x").hexdigest()}))
    return name


def listed(site, name, query):
    rows = fromstring(site.s3(MAIN, "GET", f"/{name}{query}").body).findall("*[{*}Key]")
    return {row.findtext("{*}Key"): row.findtext("{*}Owner/{*}ID") for row in rows}


@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.long)])
@pytest.mark.parametrize("is_versioned", [False, True])
def test_listings_name_the_owner_of_each_object(nodes, is_versioned, is_encrypted):
    site = Site(nodes.proxy(), inside=encrypting) if is_encrypted else Site(nodes.proxy())
    name = shared_bucket(site, is_versioned)
    for key, owner in OWNERS.items():
        assert fromstring(site.s3(MAIN, "GET", f"/{name}/{key}?acl").body).findtext("{*}Owner/{*}ID") == owner
    queries = ("", "?list-type=2&fetch-owner=true", "?versions")
    assert [listed(site, name, query) for query in queries] == [OWNERS] * 3
    assert listed(site, name, "?list-type=2") == dict.fromkeys(OWNERS)
    assert b"<StorageClass>STANDARD_IA<" in site.s3(MAIN, "GET", f"/{name}").body

    rule = b"<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>"
    assert site.s3(MAIN, "PUT", f"/{name}?ownershipControls", rule).status == 200
    assert [listed(site, name, query) for query in queries] == [dict.fromkeys(OWNERS, "main")] * 3


def test_the_swift_api_lists_the_plain_hash_of_an_object_of_another_owner(nodes):
    site = Site(nodes.proxy())
    rows = json.loads(site.swift(MAIN, "GET", f"/{shared_bucket(site, False)}", query="format=json").body)
    assert {row["hash"] for row in rows if row["name"] != "alt-parts"} == {md5(b"x").hexdigest()}


def test_a_delete_marker_belongs_to_whoever_would_own_an_object_in_its_place(nodes):
    site = Site(nodes.proxy())
    name = shared_bucket(site, True)
    body = b"<Delete><Object><Key>many</Key></Object></Delete>"
    digest = b64encode(md5(body).digest()).decode()
    assert site.s3(ALT, "POST", f"/{name}?delete", body, content_md5=digest).status == 200
    assert site.s3(ALT, "DELETE", f"/{name}/one").status == site.s3(MAIN, "DELETE", f"/{name}/own").status == 204
    assert listed(site, name, "?versions") == OWNERS | {"many": "alt", "one": "alt", "own": "main"}
    rows = json.loads(site.swift(MAIN, "GET", f"/{name}", query="versions&format=json&prefix=o").body)
    assert [row["hash"] for row in rows] == [md5().hexdigest()] * 2


def test_a_row_of_an_earlier_release_gets_no_wrong_owner(nodes, monkeypatch):
    site = Site(nodes.proxy())
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("objstore.proxy.s3.operations.objects.list_owner", lambda *_: None)
        name = shared_bucket(site, False)
    flag = {"x-container-sysmeta-objstore-object-acls": "true"}
    assert nodes.proxy().post(f"/v1/AUTH_main/{name}", headers=flag).status == 204
    site = Site(nodes.proxy())
    assert site.s3(MAIN, "DELETE", f"/{name}?policy").status == 204
    assert site.s3(MAIN, "DELETE", f"/{name}?ownershipControls").status == 204
    for query in ("", "?list-type=2&fetch-owner=true", "?versions"):
        assert listed(site, name, query) == OWNERS | dict.fromkeys(["alt-put", "alt-class", "copy", "put"])
