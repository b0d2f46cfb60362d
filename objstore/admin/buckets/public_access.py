"""Anonymous access to a bucket.

Access is granted by statements in the bucket's policy, where S3 clients look for it. A bucket can also be public
through other statements or through its ACL, so the level is read from the proxy's access report, and setting a level
removes those other grants to everyone. Statements and ACL entries for particular users are kept.
"""

from __future__ import annotations

import json
from typing import Any

from objstore.admin.buckets.s3_client import S3Client, response_document
from objstore.authz.policy.document import stored_policy
from objstore.authz.swift_acl import LISTINGS, REFERRER
from objstore.client.account import PUBLIC_READ_STATEMENT, Account
from objstore.client.location import segments_container
from objstore.s3.protocol.documents import Content, document, text_in

LEVELS = {
    "no": "no",
    "read": "read (anyone can download objects)",
    "list": "list (anyone can list and download objects)",
    "write": "write (anyone can upload or delete objects)",
    "custom": "custom (the policy or the ACL grants some access to everyone)",
}
"""The description of each level. Only the first three can be set."""
_READ_ACL = "x-container-read"
_GRANTEE = 'Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"'


def read_level(s3: S3Client, bucket: str) -> str:
    """Returns the key of LEVELS that describes what anonymous clients may do. Raises ClientError."""
    rights = {each["right"] for each in s3.account.access(bucket, "", "")["rights"] if each["is_allowed"]}
    if rights & {"write", "delete"}:
        return "write"
    if "read" in rights:
        return "list" if "list" in rights else "read"
    statements = _policy(s3, bucket)["Statement"]
    return "custom" if rights or any(_is_public(each, bucket) for each in statements) else "no"


def write_level(s3: S3Client, bucket: str, level: str) -> None:
    """Makes a level the only access that everyone has. ACLs of single objects are not changed. Raises ClientError."""
    policy = _policy(s3, bucket)
    statements = [each for each in policy["Statement"] if not _is_public(each, bucket)] + _statements(bucket, level)
    if statements != policy["Statement"]:
        body = json.dumps({**policy, "Statement": statements}).encode() if statements else b""
        s3.request("PUT" if statements else "DELETE", bucket, {"policy": ""}, body)
    _set_referrers(s3.account, bucket, ())
    _remove_group_grants(s3, bucket)
    # `objstore cp` keeps the data of large files in a container that the bucket's policy does not cover.
    _set_referrers(s3.account, segments_container(bucket), () if level == "no" else (f"{REFERRER}*",))


def _policy(s3: S3Client, bucket: str) -> dict[str, Any]:
    """Returns the bucket's policy, or an empty one. Its statements are always a list."""
    text = s3.read(bucket, "policy", absent="NoSuchBucketPolicy")
    policy: dict[str, Any] = json.loads(text) if text else {"Version": "2012-10-17", "Statement": []}
    return policy if isinstance(policy["Statement"], list) else {**policy, "Statement": [policy["Statement"]]}


def _is_public(statement: object, bucket: str) -> bool:
    return stored_policy(json.dumps({"Version": "2012-10-17", "Statement": [statement]}), bucket).is_public


def _statements(bucket: str, level: str) -> list[dict[str, Any]]:
    def allow(name: str, resource: str, *actions: str) -> dict[str, Any]:
        grant = {"Principal": {"AWS": ["*"]}, "Action": list(actions), "Resource": [f"arn:aws:s3:::{resource}"]}
        return {"Sid": name, "Effect": "Allow", **grant}

    read = allow(PUBLIC_READ_STATEMENT, f"{bucket}/*", "s3:GetObject")
    listing = allow("ObjstorePublicList", bucket, "s3:GetBucketLocation", "s3:ListBucket")
    return {"no": [], "read": [read], "list": [read, listing]}[level]


def _set_referrers(account: Account, container: str, referrers: tuple[str, ...]) -> None:
    """Replaces the entries of a container's read list that apply to anonymous clients, if the container exists."""
    headers = account.head(f"/{container}")
    if headers is None:
        return
    entries = [entry for entry in headers.get(_READ_ACL, "").split(",") if entry]
    wanted = [*(entry for entry in entries if not entry.startswith(REFERRER) and entry != LISTINGS), *referrers]
    if wanted != entries:
        account.post(f"/{container}", {_READ_ACL: ",".join(wanted)})


def _remove_group_grants(s3: S3Client, bucket: str) -> None:
    """Removes the grants to AllUsers and AuthenticatedUsers from the bucket's S3 ACL."""
    acl = response_document(s3.read(bucket, "acl") or b"", "AccessControlPolicy")
    grants = acl.findall("AccessControlList/Grant")
    kept: list[tuple[str, Content]] = [
        ("Grant", [(_GRANTEE, [("ID", name)]), ("Permission", text_in(grant, "Permission") or "")])
        for grant in grants
        if (name := text_in(grant, "Grantee/ID"))
    ]
    if len(kept) < len(grants):
        owner = [("ID", text_in(acl, "Owner/ID") or "")]
        body = document("AccessControlPolicy", [("Owner", owner), ("AccessControlList", kept)])
        s3.request("PUT", bucket, {"acl": ""}, body)
