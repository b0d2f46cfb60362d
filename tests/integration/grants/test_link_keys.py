"""A temporary URL or a form can do only what the user who has its key may do now."""

import json
import time

import pytest

from objstore.core.signatures import Signature
from objstore.proxy.middleware.signed.form_parser import signed_message
from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from tests.support.changing_users import OWNER
from tests.support.iam import deny, new_name, policy


class Keys:
    """The keys of the account, or those of a bucket."""

    def __init__(self, site, bucket, kind):
        self.site, self.bucket = site, bucket
        self.path, self.header = "" if kind == "account" else f"/{bucket}", f"x-{kind}-meta-temp-url-key"

    def set(self, user, key=None, slot=""):
        key = key or new_name("key")
        assert self.site.swift(user, "POST", self.path, **{self.header + slot: key}).status == 204
        return key

    def read(self, user, method="HEAD", query=""):
        return self.site.swift(user, method, self.path, query=query).headers.get(self.header)

    def link(self, key, method="GET", name="a"):
        query = signed_query(method, f"/v1/AUTH_main/{self.bucket}/{name}", int(time.time()) + 600, key, "sha256")
        return self.site.swift(None, method, f"/{self.bucket}/{name}", query=query).status

    def form(self, key):
        fields = {"max_file_size": "10", "max_file_count": "1", "expires": str(int(time.time()) + 600)}
        message = signed_message(f"/v1/AUTH_main/{self.bucket}", fields)
        fields["signature"] = Signature.of(message, key.encode(), "sha256").text
        parts = [*(f'name="{name}"\r\n\r\n{value}' for name, value in fields.items()), 'name="f"; filename="b"\r\n\r\n']
        body = "".join(f"--x\r\nContent-Disposition: form-data; {part}\r\n" for part in parts) + "--x--\r\n"
        kind = "multipart/form-data; boundary=x"
        return self.site.swift(None, "POST", f"/{self.bucket}", body.encode(), content_type=kind).status

    def uses(self, key):
        return [self.link(key), self.link(key, "PUT", "b"), self.form(key)]


WORKS, INVALID = [200, 201, 201], [401, 401, 401]


@pytest.fixture(params=["account", "container"])
def keys(site, bucket, request):
    return Keys(site, bucket, request.param)


def test_a_key_ends_with_its_author_and_does_not_return_with_a_namesake(site, keys):
    key = keys.set(author := site.new_user("main", ".admin"))
    assert (keys.read(author), keys.uses(key)) == (key, WORKS)
    site.remove(author)
    assert keys.uses(key) == INVALID
    site.add(author, ".admin")
    assert keys.uses(key) == INVALID
    assert [keys.uses(keys.read(each)) for each in (author, OWNER)] == [WORKS, WORKS]


@pytest.mark.parametrize("kind", [".admin", ".reseller_admin", "account-acl"])
def test_an_owner_who_has_read_a_key_cannot_keep_it(site, keys, kind):
    key = keys.set(OWNER)
    reader = site.new_user("main" if kind == ".admin" else "alt", kind)
    site.swift(OWNER, "POST", "", x_account_access_control=json.dumps({"admin": [reader] * (kind == "account-acl")}))
    seen = keys.read(reader)
    assert seen != key and keys.uses(seen) == WORKS
    site.swift(OWNER, "POST", "", x_account_access_control="")
    site.set_groups(reader)
    assert (keys.uses(seen), keys.uses(key)) == (INVALID, WORKS)


@pytest.mark.parametrize("query", ["", "versions", "format=json", "summary"])
def test_no_listing_shows_the_key_of_another_user(site, bucket, query):
    keys = Keys(site, bucket, "container")
    author, headers = site.new_user("main", ".admin"), {keys.header: "its-key", "x_versions_enabled": "true"}
    assert site.swift(author, "PUT", keys.path, **headers).status < 300
    assert keys.read(OWNER, "GET", query) in (None, keys.read(OWNER))
    assert keys.read(OWNER) != "its-key"
    site.remove(author)
    assert keys.link("its-key") == 401


def test_a_key_has_only_the_rights_that_its_author_has_kept(site, keys):
    key = keys.set(author := site.new_user("main", ".admin"))
    site.set_groups(author, f".read:{keys.bucket}")
    assert [*keys.uses(key), keys.link(key, "DELETE")] == [200, 403, 403, 403]


def test_the_denies_of_its_holder_apply_to_a_link_and_to_the_target_of_a_symlink(site, keys):
    keys.set(OWNER)
    name = (holder := site.new_user("main", ".admin")).partition(":")[2]
    key = keys.read(holder)
    site.swift(OWNER, "PUT", f"/{keys.bucket}/link", x_symlink_target=f"{keys.bucket}/a")
    site.iam("CreateUser", UserName=name)
    denied = policy(deny("s3:GetObject", f"arn:aws:s3:::{keys.bucket}/a"))
    site.iam("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=denied)
    assert [keys.link(key), keys.link(key, name="link"), keys.link(key, "PUT", "b")] == [403, 403, 201]


def test_a_key_of_an_earlier_release_keeps_working_but_is_not_shown(site, keys):
    site.swift(OWNER, "POST", keys.path, **{keys.header: ""})
    site.system.request("POST", f"/v1/AUTH_main{keys.path}", {keys.header: "earlier"})
    seen = keys.read(reader := site.new_user("main", ".admin"))
    assert keys.uses(seen) == WORKS
    site.remove(reader)
    assert (keys.uses("earlier"), keys.uses(seen)) == (WORKS, INVALID)


def test_another_owner_can_send_a_key_back_and_rotate_it(site, keys):
    key = keys.set(author := site.new_user("main", ".admin"))
    seen = keys.set(OWNER, keys.read(OWNER))
    assert keys.read(author) == key
    keys.set(OWNER, seen, "-2")
    new = keys.set(OWNER)
    assert [keys.link(each) for each in (key, seen, new)] == [200, 200, 200]
    site.remove(author)
    assert [keys.link(each) for each in (key, seen, new)] == [401, 200, 200]


def test_clients_can_neither_see_nor_set_the_author(site, bucket):
    """CVE-2026-71192: native control headers must not pass through either API."""
    keys, header = Keys(site, bucket, "container"), "x-container-sysmeta-objstore-link-author"
    author = site.new_user("main", ".admin")
    site.swift(author, "POST", keys.path, **{keys.header: "its-key", header: OWNER})
    site.swift(author, "POST", keys.path, **{header: OWNER})
    site.s3(author, "PUT", keys.path, **{header: OWNER, f"{keys.header}-2": "through-s3"})
    assert header not in site.swift(OWNER, "HEAD", keys.path).headers
    site.remove(author)
    assert [keys.link("its-key"), keys.link("through-s3")] == [401, 401]
