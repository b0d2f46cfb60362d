"""A bucket's lifecycle rules through the S3 API, and a preview of what they remove or move."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from itertools import groupby
from typing import NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element

from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.core.lifecycle.plan import LifecycleAction, LifecyclePlanner, ListedCurrent, ListedVersion
from objstore.core.lifecycle.rules import LifecycleRule, LifecycleRules, covering_prefixes
from objstore.core.lifecycle.transitions import next_class
from objstore.core.policy import STANDARD_CLASS
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.http.status import HTTPStatus
from objstore.proxy.s3.protocol.lifecycle_document import render_rules, rules_of_document

_ABSENT = "NoSuchLifecycleConfiguration"
_MINIMUM = "x-amz-transition-default-minimum-object-size"


class PreviewedRemoval(NamedTuple):
    """A removal that a rule makes due. `id` is that of the version or of the upload."""

    action: LifecycleAction
    key: str
    id: str
    size_bytes: int
    rule_id: str


def read_rules(s3: S3Client, bucket: str) -> list[LifecycleRule]:
    """Raises ClientError."""
    return _rules(s3.read(bucket, "lifecycle", absent=_ABSENT))


def edit_rules(s3: S3Client, bucket: str, change: Callable[[Sequence[LifecycleRule]], Sequence[LifecycleRule]]) -> None:
    """Replaces the rules of a bucket by change(current). Raises ClientError."""

    def changed(body: bytes | None) -> bytes | None:
        return render_rules(rules) if (rules := change(_rules(body))) else None

    s3.edit(bucket, "lifecycle", changed, absent=_ABSENT, kept=[_MINIMUM])


def _rules(body: bytes | None) -> list[LifecycleRule]:
    return [] if body is None else rules_of_document(body, str)


def preview(s3: S3Client, bucket: str, rules: LifecycleRules, at_s: float) -> Iterator[PreviewedRemoval]:
    """Yields what one scan would remove or move at a time, if the bucket stays as it is. Raises ClientError."""
    planner = LifecyclePlanner(at_s, transition_minimum=rules.transition_minimum)
    for prefix in covering_prefixes(rules.enabled):
        listed = _listing(s3, bucket, "versions", "ListVersionsResult", prefix, "VersionId")
        for key, elements in groupby(listed, _key):
            current, versions = _versions(list(elements))
            removed = set()
            for due in planner.plan(rules.for_key(key), key, current, versions):
                assert due.version is not None
                tags = _tags(s3, f"{bucket}/{key}", due.version.id) if due.needs_tags else {}
                if (rule := due.deciding_rule(tags)) is None or due.version.id in removed:
                    continue
                removed.add(due.version.id)
                present = due.version.storage_class
                if due.action is not LifecycleAction.TRANSITION or next_class(rule, present) != present:
                    yield PreviewedRemoval(due.action, key, due.version.id, due.version.size_bytes, rule.id)
    for prefix in covering_prefixes(rule for rule in rules.enabled if rule.abort_days is not None):
        for upload in _listing(s3, bucket, "uploads", "ListMultipartUploadsResult", prefix, "UploadId"):
            first = rules.first_abort(_key(upload), _seconds(upload, "Initiated"))
            if first is not None and first[0] <= at_s:
                upload_id = upload.findtext("UploadId", "")
                yield PreviewedRemoval(LifecycleAction.ABORT_UPLOAD, _key(upload), upload_id, 0, first[1].id)


def _versions(elements: Sequence[Element]) -> tuple[ListedCurrent | None, list[ListedVersion]]:
    current, versions = None, []
    for each in elements:
        ticks, is_marker = int(_seconds(each, "LastModified")) * TICKS_PER_SECOND, each.tag == "DeleteMarker"
        size, storage_class = int(each.findtext("Size", "0")), each.findtext("StorageClass", STANDARD_CLASS)
        version = ListedVersion(each.findtext("VersionId", ""), ticks, ticks, size, is_marker, storage_class)
        versions.append(version)
        if each.findtext("IsLatest") == "true" and not is_marker:
            current = ListedCurrent(ticks, size, version.id, storage_class)
    return current, versions


def _listing(s3: S3Client, bucket: str, subresource: str, root: str, prefix: str, id_name: str) -> Iterator[Element]:
    """Yields the versions, delete markers or uploads of all pages. `id_name` is VersionId or UploadId."""
    query = {subresource: "", "prefix": prefix, "encoding-type": "url"}
    while True:
        page = response_document(s3.request("GET", bucket, query).body, root)
        yield from (each for each in page if each.tag in ("Version", "DeleteMarker", "Upload"))
        if page.findtext("IsTruncated") != "true":
            return
        query["key-marker"] = unquote(page.findtext("NextKeyMarker", ""))
        query[f"{id_name.removesuffix('Id').lower()}-id-marker"] = page.findtext(f"Next{id_name}Marker", "")


def _tags(s3: S3Client, path: str, version_id: str) -> Mapping[str, str]:
    try:
        body = s3.request("GET", path, {"tagging": "", "versionId": version_id}).body
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        return {}  # The version has been deleted since it was listed.
    tags = response_document(body, "Tagging").iter("Tag")
    return {tag.findtext("Key", ""): tag.findtext("Value", "") for tag in tags}


def _key(element: Element) -> str:
    return unquote(element.findtext("Key", ""))


def _seconds(element: Element, name: str) -> float:
    return datetime.fromisoformat(element.findtext(name, "")).timestamp()
