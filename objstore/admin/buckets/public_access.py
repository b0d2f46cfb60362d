"""Anonymous access to a bucket.

A bucket can be public through its policy or its ACLs, so the level is read from the proxy's access report.
proxy/s3/access/public_level.py changes it.
"""

import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from xml.etree.ElementTree import Element

from objstore.client.account import Account
from objstore.client.s3 import S3Client, response_document
from objstore.proxy.authz.policy.document import stored_policy
from objstore.proxy.s3.access.public_level import NO_POLICY, READ_ACL, editable_policy, is_public_statement, set_level

LEVELS = {
    "no": "no",
    "read": "read (anyone can download objects)",
    "list": "list (anyone can list and download objects)",
    "write": "write (anyone can upload or delete objects)",
    "custom": "custom (the policy or the ACL grants some access to everyone)",
}
"""The description of each level. Only the first three can be set."""


def read_level(s3: S3Client, bucket: str) -> str:
    """Returns the key of LEVELS that describes what anonymous clients may do. Raises ClientError."""
    rights = {each["right"] for each in s3.account.access(bucket, "", "")["rights"] if each["is_allowed"]}
    if rights & {"write", "delete"}:
        return "write"
    if "read" in rights:
        return "list" if "list" in rights else "read"
    statements = _policy(s3, bucket)["Statement"]
    return "custom" if rights or any(is_public_statement(each, bucket) for each in statements) else "no"


def write_level(s3: S3Client, bucket: str, level: str) -> None:
    """Makes a level the only access that everyone has. ACLs of single objects are not changed. Raises ClientError."""
    set_level(_SignedRequests(s3, bucket), bucket, level)


def remaining_access(s3: S3Client, bucket: str) -> list[str]:
    """Describes the access without a login that the level `no` does not end. Raises ClientError."""
    found = []
    if summary(s3.account, bucket).get("may_have_public_objects"):
        block = f"--bucket {shlex.quote(bucket)} --public-access-block-configuration IgnorePublicAcls=true"
        found.append(
            "objects that have a public ACL of their own, if there are any, stay public; to end that, run: "
            f"aws s3api put-public-access-block {block}"
        )
    policy = stored_policy(json.dumps(_policy(s3, bucket)), bucket)
    found += [
        f"the policy ({each.name}) still admits anonymous clients that meet its conditions"
        for each in policy.statements
        if each.allows and "*" in each.principals
    ]
    for kind, path in (("container", f"/{bucket}"), ("account", "")):
        headers = s3.account.head(path) or {}
        if any(headers.get(f"x-{kind}-meta-temp-url-key{suffix}") for suffix in ("", "-2")):
            header = f"X-{kind.title()}-Meta-Temp-URL-Key"
            found.append(f"temporary URLs that were signed with the {kind}'s key stay valid until {header} changes")
    return found


def summary(account: Account, bucket: str) -> dict[str, Any]:
    """Returns the proxy's summary of a bucket. It is empty if the proxy is of an earlier release."""
    response = account.get(f"/{bucket}", {"bucket-summary": "", "limit": "1"})
    is_summary = "objstore.buckets" in response.headers.get("content-type", "")
    return dict(json.loads(response.body)) if is_summary else {}


def _policy(s3: S3Client, bucket: str) -> dict[str, Any]:
    return editable_policy(_SignedRequests(s3, bucket).policy())


@dataclass(frozen=True, slots=True)
class _SignedRequests:
    """The AccessRequests of a command. Every method raises ClientError."""

    s3: S3Client
    bucket: str

    def policy(self) -> bytes | None:
        return self.s3.read(self.bucket, "policy", absent=NO_POLICY)

    def acl(self) -> Element:
        return response_document(self.s3.read(self.bucket, "acl") or b"", "AccessControlPolicy")

    def change(self, method: str, subresource: str, body: bytes, headers: Mapping[str, str]) -> None:
        self.s3.request(method, self.bucket, {subresource: ""}, body, headers)

    def readers(self, container: str) -> str | None:
        headers = self.s3.account.head(f"/{container}")
        return None if headers is None else headers.get(READ_ACL, "")

    def post(self, container: str, headers: Mapping[str, str]) -> None:
        self.s3.account.post(f"/{container}", headers)
