"""A reference reaches later data only while its author may read that, and stored content outlasts its author."""

import json
import re

import pytest

from objstore.proxy.object_layer.replicas.headers import attribute_headers, described, written_headers
from tests.integration.grants.test_link_keys import Keys
from tests.support.changing_users import OWNER
from tests.support.iam import new_name

REFUSED = [403, 403]
REFERENCES = [("x_symlink_target", "symlink=get"), ("x_object_manifest", "multipart-manifest=get")]


class Author:
    """A user who may write to the bucket `inbox`, and to `bucket` until withdraw()."""

    def __init__(self, site, bucket, kind):
        self.site, self.bucket, self.inbox, self.kind = site, bucket, site.bucket(), kind
        self.ref = f"/{self.inbox}/ref"
        if kind in ("iam", "acl"):
            self.name = site.add_iam_user(f"main:{new_name()}") if kind == "iam" else site.new_user("alt")
            for each in (bucket, self.inbox):
                site.swift(OWNER, "POST", f"/{each}", x_container_read=self.name, x_container_write=self.name)
        else:
            groups = [f".write:{bucket}", f".write:{self.inbox}"] if kind == "groups" else [".admin"]
            self.name = site.new_user("main", *groups)

    def put(self, path=None, body=b"", query="", **headers):
        answer = self.site.swift(self.name, "PUT", path or self.ref, body, query, **headers)
        assert answer.status == 201, answer.body

    def withdraw(self):
        if self.kind in ("iam", "acl"):
            self.site.swift(OWNER, "POST", f"/{self.bucket}", x_container_read="", x_container_write="")
        elif self.kind == "groups":
            self.site.set_groups(self.name, f".write:{self.inbox}")
        else:
            self.site.remove(self.name)
        if self.kind == "namesake":
            self.site.add(self.name, ".admin")

    def reads(self, path=None, **headers):
        """Returns what the owner reads through both APIs."""
        answers = (send(OWNER, "GET", path or self.ref, **headers) for send in (self.site.s3, self.site.swift))
        return [each.body if each.status < 300 else each.status for each in answers]


def write(site, bucket, key="a"):
    assert site.s3(OWNER, "PUT", f"/{bucket}/{key}", b"later").status == 200


@pytest.mark.parametrize("header", ["x_symlink_target", "x_object_manifest"])
@pytest.mark.parametrize("kind", ["groups", "acl", "iam", "removed", "namesake"])
def test_a_dynamic_reference_follows_the_present_rights_of_its_author(site, bucket, kind, header):
    """CVE-2015-5223: neither the owner's credentials nor a link of the owner lend rights to the author."""
    author = Author(site, bucket, kind)
    author.put(**{header: f"{bucket}/a"})
    write(site, bucket)
    key = Keys(site, author.inbox, "account").set(OWNER)
    assert (author.reads(), Keys(site, author.inbox, "account").link(key, name="ref")) == ([b"later"] * 2, 200)
    author.withdraw()
    assert (author.reads(), author.reads(range="bytes=0-1")) == (REFUSED, REFUSED)
    assert Keys(site, author.inbox, "account").link(key, name="ref") == 403
    assert [send(OWNER, "HEAD", author.ref).status for send in (site.s3, site.swift)] == REFUSED
    assert site.s3(OWNER, "PUT", f"/{author.inbox}/copy", x_amz_copy_source=author.ref).status == 403
    assert site.swift(OWNER, "PUT", f"/{author.inbox}/copy", x_copy_from=author.ref).status == 403


def test_a_dynamic_manifest_keeps_the_segments_that_it_had_and_an_owner_can_take_it_over(site, bucket):
    author = Author(site, bucket, "removed")
    author.put(x_object_manifest=f"{bucket}/a")
    author.withdraw()
    site.swift(OWNER, "POST", author.ref, x_object_meta_color="red")
    assert author.reads() == [b"content"] * 2
    write(site, bucket, "a2")
    assert author.reads() == REFUSED
    site.swift(OWNER, "POST", author.ref, x_object_manifest=f"{bucket}/a")
    assert author.reads() == [b"contentlater"] * 2


def test_stored_content_outlasts_its_author(site, bucket):
    author = Author(site, bucket, "removed")
    inbox, etag = author.inbox, site.swift(OWNER, "HEAD", f"/{bucket}/a").headers["etag"]
    author.put(f"/{inbox}/static", x_symlink_target=f"{bucket}/a", x_symlink_target_etag=etag)
    author.put(f"/{inbox}/link", x_symlink_target=f"{bucket}/a")
    author.put(f"/{inbox}/dynamic", x_object_manifest=f"{inbox}/link")
    segments = [{"path": each} for each in (f"/{bucket}/a", f"/{inbox}/link", f"/{inbox}/dynamic")]
    author.put(f"/{inbox}/manifest", json.dumps(segments).encode(), "multipart-manifest=put")
    upload = re.search(rb"<UploadId>(.*?)<", site.s3(author.name, "POST", f"/{inbox}/parts?uploads").body)[1].decode()
    part = site.s3(author.name, "PUT", f"/{inbox}/parts?partNumber=1&uploadId={upload}", b"part").headers["etag"]
    body = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{part}</ETag></Part></CompleteMultipartUpload>"
    )
    assert site.s3(author.name, "POST", f"/{inbox}/parts?uploadId={upload}", body.encode()).status == 200
    author.withdraw()
    for name, content in (("static", b"content"), ("manifest", b"content" * 3), ("parts", b"part")):
        assert author.reads(f"/{inbox}/{name}") == [content] * 2
    write(site, bucket)
    assert all(each in (403, 409) for name in ("static", "manifest") for each in author.reads(f"/{inbox}/{name}"))


@pytest.mark.parametrize(
    ("first", "last"),
    [
        *((first, last) for first in ("static", "dynamic") for last in ("x_symlink_target", "x_object_manifest")),
        ("manifest", "x_symlink_target"),
    ],
)
def test_a_reference_of_the_owner_on_the_way_lends_no_rights(site, bucket, first, last):
    author = Author(site, bucket, "groups")
    middle = f"{author.inbox}/middle"
    etag = site.swift(OWNER, "PUT", f"/{middle}", **{last: f"{bucket}/a"}).headers["etag"]
    own = {"x_object_manifest" if first == "manifest" else "x_symlink_target": middle}
    author.put(**own, **({"x_symlink_target_etag": etag} if first == "static" else {}))
    assert author.reads() == [b"content"] * 2
    author.withdraw()
    write(site, bucket)
    assert all(each in (403, 409) for each in author.reads())
    assert author.reads(f"/{middle}") == [b"later"] * 2


@pytest.mark.parametrize(("header", "query"), REFERENCES)
def test_a_copy_of_a_reference_keeps_its_author(site, bucket, header, query):
    author = Author(site, bucket, "removed")
    author.put(**{header: f"{bucket}/a"})
    author.withdraw()
    write(site, bucket)
    assert site.swift(OWNER, "PUT", f"/{author.inbox}/copy", b"", query, x_copy_from=author.ref).status == 201
    assert author.reads(f"/{author.inbox}/copy") == REFUSED


def test_no_header_frees_a_reference_from_its_author(site, bucket):
    """CVE-2026-71192: native control headers must not pass through either API."""
    author = Author(site, bucket, "removed")
    forged = {"x_object_sysmeta_reference_authors": "0 {}", "x_service_token": site._token(author.name)}
    author.put(x_symlink_target=f"{bucket}/a", **forged)
    assert not [name for name in site.swift(OWNER, "HEAD", author.ref).headers if "author" in name]
    author.withdraw()
    assert author.reads(x_backend_reference_authors="") == REFUSED


@pytest.mark.parametrize(("header", "query"), REFERENCES)
def test_the_version_for_a_second_site_keeps_the_author(site, bucket, header, query):
    author = Author(site, bucket, "removed")
    author.put(**{header: f"{bucket}/a"})
    stored = site.system.request("HEAD", f"/v1/AUTH_main{author.ref}", query=query).headers
    version = described("ref", "null", stored, is_versioned=False)
    headers = written_headers(version) | attribute_headers(version)
    assert site.system.request("PUT", f"/v1/AUTH_main/{author.inbox}/replica", headers).status == 201
    assert author.reads(f"/{author.inbox}/replica") == [b"content"] * 2
    author.withdraw()
    write(site, bucket)
    assert author.reads(f"/{author.inbox}/replica") == REFUSED


def test_a_reference_of_an_earlier_release_keeps_working(site, bucket):
    site.system.request("PUT", f"/v1/AUTH_main/{bucket}/link", {"x-symlink-target": f"{bucket}/a"})
    assert site.s3(OWNER, "GET", f"/{bucket}/link").body == b"content"
