"""The buckets and objects that the operations of spellings.py act on."""

import hashlib
import itertools
import json
from dataclasses import dataclass
from urllib.parse import quote

OWNER = "main:owner"
TAGS = "x-object-transient-sysmeta-s3-tags"
_numbers = itertools.count()


@dataclass(frozen=True)
class Stored:
    """An object. version: its id in a bucket with versions, else `null`."""

    key: str
    body: bytes
    version: str

    @property
    def etag(self):
        return hashlib.md5(self.body).hexdigest()


class World:
    """One bucket under test, and `scratch`, a bucket in which every client may do everything.

    user: the client whose requests s3() and swift() send. All other methods act with the system's rights.
    """

    def __init__(self, site, scratch, *, has_versions):
        self.site = site
        self.scratch = scratch
        self.has_versions = has_versions
        self.bucket = site.bucket()
        self.user = None
        if has_versions:
            assert site.swift(OWNER, "POST", f"/{self.bucket}", x_versions_enabled="true").status == 204

    @staticmethod
    def open_bucket(site):
        name = site.bucket()
        everything = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": f"arn:aws:s3:::{name}*"}
        assert site.s3(OWNER, "PUT", f"/{name}?policy", json.dumps({"Statement": everything}).encode()).status == 204
        return name

    def s3(self, method, key="", query="", body=b"", bucket=None, **headers):
        target = f"/{bucket or self.bucket}" + (f"/{quote(key)}" if key else "") + (f"?{query}" if query else "")
        return self.site.s3(self.user, method, target, body, **headers)

    def swift(self, method, key="", query="", body=b"", bucket=None, **headers):
        path = f"/{bucket or self.bucket}" + (f"/{key}" if key else "")
        return self.site.swift(self.user, method, path, body, query, **headers)

    def system(self, method, key="", query="", body=b"", bucket=None, headers=()):
        path = f"/v1/AUTH_main/{bucket or self.bucket}" + (f"/{key}" if key else "")
        return self.site.system.request(method, path, headers, body, query)

    def set_policy(self, policy):
        answer = self.site.s3(OWNER, "PUT", f"/{self.bucket}?policy", json.dumps(policy).encode())
        assert answer.status == 204, (answer.body, policy)

    def store(self, key, *, is_tagged=False, bucket=None):
        body = f"content {next(_numbers)}.".encode()
        answer = self.system("PUT", key, body=body, bucket=bucket, headers={TAGS: "env=prod"} if is_tagged else {})
        assert answer.status == 201, answer
        return Stored(key, body, answer.headers.get("x-object-version-id", "null"))

    def in_scratch(self, query="", body=b"", **headers):
        """Stores a link or a manifest in the scratch bucket, and returns its key."""
        key, named = new_key("s/"), {name.replace("_", "-"): value for name, value in headers.items()}
        assert self.system("PUT", key, query, body, self.scratch, named).status == 201
        return key


def new_key(folder):
    return f"{folder}key {next(_numbers)}."
