"""Sets the access that everyone has to a bucket. Commands and the console share this code.

Access is granted by statements in the bucket's policy, where S3 clients look for it. A bucket can also be public
through other statements or through its ACLs, so setting a level removes those other grants to everyone. Statements and
ACL entries for particular users are kept. Every step is an ordinary request with the caller's own permissions.
"""

import json
from collections.abc import Mapping
from typing import Any, Protocol
from xml.etree.ElementTree import Element

from objstore.client.account import PUBLIC_READ_STATEMENT
from objstore.core.segment_names import segments_container
from objstore.core.unchanged import IF_ACLS, IF_SETTING, digest_of
from objstore.http.s3_documents import Content, document, text_in
from objstore.proxy.authz.policy.document import stored_policy
from objstore.proxy.authz.swift_acl import LISTINGS, REFERRER

SETTABLE_LEVELS = ("no", "read", "list")
NO_POLICY = "NoSuchBucketPolicy"
READ_ACL = "x-container-read"
_GRANTEE = 'Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"'


class AccessRequests(Protocol):
    """The requests that read and change the access settings of one bucket."""

    def policy(self) -> bytes | None:
        """Returns the bucket's policy, or None if it has none."""

    def acl(self) -> Element:
        """Returns the bucket's AccessControlPolicy document."""

    def change(self, method: str, subresource: str, body: bytes, headers: Mapping[str, str]) -> None:
        """Sends an S3 PUT or DELETE for a subresource of the bucket."""

    def readers(self, container: str) -> str | None:
        """Returns the X-Container-Read of a container in the same account, or None if it does not exist."""

    def post(self, container: str, headers: Mapping[str, str]) -> None:
        """Sets headers of a container in the same account."""


def set_level(requests: AccessRequests, bucket: str, level: str) -> None:
    """Makes one of SETTABLE_LEVELS the only access that everyone has. ACLs of single objects are not changed."""
    policy = editable_policy(stored := requests.policy())
    kept = [each for each in policy["Statement"] if not is_public_statement(each, bucket)]
    statements = kept + _statements(bucket, level)
    if statements != policy["Statement"]:
        body = json.dumps({**policy, "Statement": statements}).encode() if statements else b""
        requests.change("PUT" if statements else "DELETE", "policy", body, {IF_SETTING: digest_of(stored)})
    _remove_referrers(requests, bucket)
    _remove_group_grants(requests)
    # Earlier releases opened this container too, with the segments of deleted objects. A manifest needs no such access.
    _remove_referrers(requests, segments_container(bucket))


def editable_policy(text: bytes | None) -> dict[str, Any]:
    """Parses a stored policy, or returns an empty one. Its statements are always a list."""
    policy: dict[str, Any] = json.loads(text) if text else {"Version": "2012-10-17", "Statement": []}
    return policy if isinstance(policy["Statement"], list) else {**policy, "Statement": [policy["Statement"]]}


def is_public_statement(statement: object, bucket: str) -> bool:
    return stored_policy(json.dumps({"Version": "2012-10-17", "Statement": [statement]}), bucket).is_public


def _statements(bucket: str, level: str) -> list[dict[str, Any]]:
    def allow(name: str, resource: str, *actions: str) -> dict[str, Any]:
        grant = {"Principal": {"AWS": ["*"]}, "Action": list(actions), "Resource": [f"arn:aws:s3:::{resource}"]}
        return {"Sid": name, "Effect": "Allow", **grant}

    read = allow(PUBLIC_READ_STATEMENT, f"{bucket}/*", "s3:GetObject")
    listing = allow("ObjstorePublicList", bucket, "s3:GetBucketLocation", "s3:ListBucket")
    return {"no": [], "read": [read], "list": [read, listing]}[level]


def _remove_referrers(requests: AccessRequests, container: str) -> None:
    """Removes the entries of a container's read list that apply to anonymous clients, if the container exists."""
    readers = requests.readers(container)
    if readers is None:
        return
    entries = [entry for entry in readers.split(",") if entry]
    wanted = [entry for entry in entries if not entry.startswith(REFERRER) and entry != LISTINGS]
    if wanted != entries:
        requests.post(container, {READ_ACL: ",".join(wanted), IF_ACLS[READ_ACL]: digest_of(readers)})


def _remove_group_grants(requests: AccessRequests) -> None:
    """Removes the grants to AllUsers and AuthenticatedUsers from the bucket's S3 ACL."""
    acl = requests.acl()
    grants = acl.findall("AccessControlList/Grant")
    kept: list[tuple[str, Content]] = [
        ("Grant", [(_GRANTEE, [("ID", name)]), ("Permission", text_in(grant, "Permission") or "")])
        for grant in grants
        if (name := text_in(grant, "Grantee/ID"))
    ]
    if len(kept) < len(grants):
        owner = [("ID", text_in(acl, "Owner/ID") or "")]
        requests.change(
            "PUT", "acl", document("AccessControlPolicy", [("Owner", owner), ("AccessControlList", kept)]), {}
        )
