"""Parsing, validation and rendering of the ReplicationConfiguration document. The module is pure.

The limits are those of docs.aws.amazon.com/AmazonS3/latest/API/API_ReplicationRule.html. A destination is one of:

    arn:minio:replication::TARGET:BUCKET
    arn:aws:s3:::BUCKET                     The target is the last word of Role, or else the bucket's only one.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from xml.etree.ElementTree import Element

from objstore.core.bucket_replication.rules import Destination, ReplicationRule, ReplicationRules
from objstore.http.s3_documents import Content, document, text_in
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX

ROOT = "ReplicationConfiguration"
RULES_MAX = 1000
_ID_CHARACTERS_MAX = 255
_ROLE_CHARACTERS_MAX = 2048
_PRIORITY_MAX = (1 << 31) - 1
_BUCKET = r"(?P<bucket>[^/\x00-\x1f]{1,255})"
_of_target = re.compile(
    rf"arn:(?:minio|objstore):replication:[^:]{{0,64}}:(?P<target>[^:]{{1,64}}):{_BUCKET}"
).fullmatch
_of_aws = re.compile(rf"arn:aws[a-z-]{{0,16}}:s3:::{_BUCKET}").fullmatch
_is_storage_class = re.compile(r"[A-Za-z0-9_-]{1,64}").fullmatch
_SWITCHES = {
    "copies_markers": "DeleteMarkerReplication",
    "copies_deletions": "DeleteReplication",
    "copies_existing": "ExistingObjectReplication",
    "copies_replica_changes": "SourceSelectionCriteria/ReplicaModifications",
    "copies_kms_objects": "SourceSelectionCriteria/SseKmsEncryptedObjects",
    "has_metrics": "Destination/Metrics",
}
"""The path of the element whose Status sets each field."""

_Children = list[tuple[str, Content]]


def replication_rules_of(body: bytes, targets: Collection[str], new_id: Callable[[], str]) -> ReplicationRules:
    """Parses a document. Raises S3Error.

    targets: The names among which an ARN in AWS's form chooses. If it cannot, the rule's target is "".
    new_id: Returns an id for a rule that has none.
    """
    root = parsed(body, ROOT)
    role, elements = text_in(root, "Role") or "", root.findall("Rule")
    if not 1 <= len(elements) <= RULES_MAX:
        code = "InvalidRequest" if elements else "MalformedXML"
        raise S3Error(code, f"A replication configuration must have 1 to {RULES_MAX} rules, not {len(elements)}.")
    if len(role) > _ROLE_CHARACTERS_MAX:
        raise S3Error("InvalidArgument", f"Role can have at most {_ROLE_CHARACTERS_MAX} characters.")
    in_role = (destination_in(role) or [re.split("[:/]", role)[-1]])[0]
    default = in_role if in_role in targets else next(iter(targets)) if len(targets) == 1 else ""
    rules = []
    for number, element in enumerate(elements, 1):
        try:
            rules.append(_rule(element, default, new_id))
        except S3Error as error:
            raise S3Error(error.code, f"Rule {number}: {error.message}", error.fields) from None
    _check_unique("ID", (rule.id for rule in rules))
    _check_unique("Priority", (rule.priority or 0 for rule in rules if rule.form != "Prefix"))
    return ReplicationRules(rules, role)


def destination_in(arn: str) -> Destination | None:
    """Returns the destination that an ARN names. Its target is "" in AWS's form."""
    found = _of_target(arn) or _of_aws(arn)
    return None if found is None else Destination(found.groupdict().get("target", ""), found["bucket"])


def render_replication_rules(rules: ReplicationRules) -> bytes:
    return document(ROOT, [("Role", rules.role), *[("Rule", _shown(rule)) for rule in rules.rules]])


# Parsing


def _rule(element: Element, default_target: str, new_id: Callable[[], str]) -> ReplicationRule:
    rule_id, arn = element.findtext("ID") or new_id(), text_in(element, "Destination/Bucket")
    if len(rule_id) > _ID_CHARACTERS_MAX:
        raise S3Error("InvalidArgument", f"The ID can have at most {_ID_CHARACTERS_MAX} characters.")
    if arn is None:
        raise S3Error("MalformedXML", "The rule must have a Destination with a Bucket.")
    named = destination_in(arn)
    if named is None:
        why = "The destination must be arn:minio:replication::TARGET:BUCKET or arn:aws:s3:::BUCKET."
        raise S3Error("InvalidArgument", why, {"ArgumentName": "Bucket", "ArgumentValue": arn[:256]})
    storage_class = text_in(element, "Destination/StorageClass") or None
    if storage_class and not _is_storage_class(storage_class):
        raise S3Error("InvalidStorageClass", "The storage class must consist of at most 64 letters, digits, _ and -.")
    rule = ReplicationRule(
        rule_id,
        named.target or default_target,
        named.bucket,
        "" if arn == named.arn else arn,
        _is_enabled(element),
        _priority(element),
        storage_class=storage_class,
    )
    for name, path in _SWITCHES.items():
        # mc sends an empty Status for what a configuration lacked when mc read it.
        if (switch := element.find(path)) is not None and text_in(switch, "Status"):
            rule = replace(rule, **{name: _is_enabled(switch)})  # type: ignore[arg-type]  # Each is a bool field.
    rule = _with_filter(rule, element)
    if len((rule.prefix or "").encode()) > KEY_BYTES_MAX:
        raise S3Error("InvalidRequest", f"The prefix is longer than a key can be ({KEY_BYTES_MAX} bytes).")
    if rule.tags and rule.copies_markers:
        raise S3Error("InvalidRequest", "A rule that filters by tags cannot copy delete markers, which have no tags.")
    if rule.tags and rule.copies_deletions:
        raise S3Error("InvalidRequest", "A rule that filters by tags cannot copy deletions, which have no tags.")
    if rule.form != "Prefix" and element.find("DeleteMarkerReplication") is None:
        raise S3Error("InvalidRequest", "A rule with a Filter must have DeleteMarkerReplication.")
    return rule


def _is_enabled(parent: Element) -> bool:
    status = text_in(parent, "Status") or ""
    if status not in ("Enabled", "Disabled"):
        raise S3Error("MalformedXML", f"The Status of {parent.tag} must be Enabled or Disabled, not {status[:64]!r}.")
    return status == "Enabled"


def _priority(element: Element) -> int | None:
    text = text_in(element, "Priority")
    if text is not None and not (text.isascii() and text.isdigit() and len(text) < 11 and int(text) <= _PRIORITY_MAX):
        raise S3Error("InvalidArgument", f"Priority must be an integer from 0 to {_PRIORITY_MAX}, not {text[:64]!r}.")
    return None if text is None else int(text)


def _with_filter(rule: ReplicationRule, element: Element) -> ReplicationRule:
    found = element.find("Filter")
    if found is None:
        return replace(rule, form="Prefix", prefix=element.findtext("Prefix"))
    if element.findtext("Prefix"):
        raise S3Error("MalformedXML", "A rule cannot have both Prefix and Filter. Move the prefix into the filter.")
    # mc sends all three elements, and leaves the unused ones empty.
    used = [child for child in found if (child.text if child.tag == "Prefix" else "".join(child.itertext()).strip())]
    if len(used) > 1:
        raise S3Error("MalformedXML", "Filter can have only one element. Combine several conditions in And.")
    if used and used[0].tag == "And":
        rule, found = replace(rule, form="And"), used[0]
    pairs = [(tag.findtext("Key", ""), tag.findtext("Value", "")) for tag in found.findall("Tag")]
    pairs = [pair for pair in pairs if any(pair)]
    tags.checked(pairs, tags.OBJECT_TAGS_MAX)
    prefix = found.findtext("Prefix")
    return replace(rule, prefix=None if pairs and rule.form == "Filter" else prefix, tags=tuple(pairs))


def _check_unique(name: str, values: Iterable[str | int]) -> None:
    for value, count in Counter(values).most_common(1):
        if count > 1:
            raise S3Error("InvalidRequest", f"Each rule needs its own {name}, but {count} rules have {value!r}.")


# Rendering


def _shown(rule: ReplicationRule) -> _Children:
    conditions = _present(Prefix=rule.prefix) + [("Tag", _present(Key=key, Value=value)) for key, value in rule.tags]
    if rule.form == "And":
        conditions = [("And", conditions)]
    if rule.form != "Prefix":
        conditions = [("Filter", conditions)]
    children: dict[str, _Children] = {
        "": [*_present(ID=rule.id, Priority=rule.priority), *conditions, *_status(rule.is_enabled)],
        "Destination": _present(Bucket=rule.arn or rule.destination.arn, StorageClass=rule.storage_class),
    }
    for name, path in _SWITCHES.items():
        if (is_enabled := getattr(rule, name)) is not None:
            parent, _, tag = path.rpartition("/")
            children.setdefault(parent, []).append((tag, _status(is_enabled)))
    return [*children.pop(""), *children.items()]


def _status(is_enabled: bool) -> _Children:
    return [("Status", "Enabled" if is_enabled else "Disabled")]


def _present(**values: str | int | None) -> _Children:
    return [(name, value) for name, value in values.items() if value is not None]
