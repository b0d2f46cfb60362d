"""The lifecycle rules of a destination, so that a repair does not restore forever what they remove."""

import math
from collections.abc import Sequence
from contextlib import closing
from datetime import datetime
from typing import NamedTuple
from xml.etree.ElementTree import Element

from objstore.client.copying.connection import s3_client
from objstore.client.copying.errors import is_transient
from objstore.client.copying.version import ListedObject
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.core.bucket_replication.targets import SWIFT, ReplicationTarget
from objstore.core.lifecycle.rules import DAY_S
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.http.status import HTTPStatus


class RemoteExpiration(NamedTuple):
    """An enabled rule, without its conditions on tags and sizes. Infinity stands for an action that it lacks.

    current_s, noncurrent_s: The ages at which it expires an object, and removes a noncurrent version.
    date_s: The time from which it expires every object.
    """

    prefix: str
    current_s: float
    noncurrent_s: float
    date_s: float = math.inf
    removes_markers: bool = False


def expirations_at(target: ReplicationTarget, bucket: str) -> list[RemoteExpiration]:
    """Raises ClientError. A site follows the removals of its peer, so its rules do not count."""
    if target.kind == SWIFT or target.is_site:
        return []
    s3 = s3_client(target)
    with closing(s3.account.session):
        return expirations_in(s3, bucket)


def expirations_in(s3: S3Client, bucket: str) -> list[RemoteExpiration]:
    """Returns the rules of a bucket, or none if the credentials may not read them. Raises ClientError."""
    try:
        document = response_document(s3.request("GET", bucket, {"lifecycle": ""}).body, "LifecycleConfiguration")
        return [_expiration(rule) for rule in document.findall("Rule") if rule.findtext("Status") == "Enabled"]
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_IMPLEMENTED and error.status != HTTPStatus.NOT_FOUND and is_transient(error):
            raise
    except ValueError:
        pass  # Without the rules, everything is repaired.
    return []


def may_have_expired(
    version: ListedObject,
    held: Sequence[ListedObject],
    rules: Sequence[RemoteExpiration],
    now_s: float,
    *,
    is_versioned: bool,
) -> bool:
    """Returns whether the rules can explain that a destination lacks a version. `held` is what it has of the key."""
    own, age_s = (
        [rule for rule in rules if version.key.startswith(rule.prefix)],
        now_s - version.ticks / TICKS_PER_SECOND,
    )
    current_s = min((0.0 if rule.date_s <= now_s else rule.current_s for rule in own), default=math.inf)
    noncurrent_s = min((rule.noncurrent_s for rule in own), default=math.inf)
    if version.is_marker and version.is_latest:
        # A marker that has something to hide is always needed.
        return all(each.is_marker for each in held) and (
            age_s >= current_s or any(rule.removes_markers for rule in own)
        )
    if not is_versioned:
        return age_s >= current_s
    return age_s >= noncurrent_s + (current_s if version.is_latest else 0.0)


def _expiration(rule: Element) -> RemoteExpiration:
    days, noncurrent = rule.findtext("Expiration/Days"), rule.findtext("NoncurrentVersionExpiration/NoncurrentDays")
    date = rule.findtext("Expiration/Date")
    return RemoteExpiration(
        rule.findtext(".//Prefix") or "",
        int(days) * DAY_S if days else math.inf,
        int(noncurrent) * DAY_S if noncurrent else math.inf,
        datetime.fromisoformat(date).timestamp() if date else math.inf,
        rule.findtext("Expiration/ExpiredObjectDeleteMarker") == "true",
    )
