"""Parsing, validation and rendering of the LifecycleConfiguration document. The module is pure.

The limits are those of docs.aws.amazon.com/AmazonS3/latest/API/API_LifecycleRule.html.
"""

import re
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from xml.etree.ElementTree import Element

from objstore.core.lifecycle.plan import KEPT_VERSIONS_MAX
from objstore.core.lifecycle.rules import DAY_S, LifecycleRule, Transition
from objstore.core.policy import CLASS_NAME
from objstore.http.s3_documents import Content, document, text_in
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX

ROOT = "LifecycleConfiguration"
RULES_MAX = 1000
_ID_CHARACTERS_MAX = 255
_DAYS_MAX = (1 << 31) - 1
_SIZE_MAX = (1 << 63) - 1
_TRANSITIONS = ("Transition", "NoncurrentVersionTransition")
_ACTIONS = ("Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload")
_is_integer = re.compile(r"[-+]?[0-9]{1,20}").fullmatch

_Children = list[tuple[str, Content]]


def rules_of_document(body: bytes, new_id: Callable[[], str]) -> list[LifecycleRule]:
    """Parses a document. `new_id` returns an id for a rule that has none. Raises S3Error."""
    root = parsed(body, ROOT)
    if len(root) == 0:
        raise S3Error("MalformedXML", "A lifecycle configuration must have at least one Rule.")
    if len(root) > RULES_MAX:
        raise S3Error("InvalidRequest", f"A bucket can have at most {RULES_MAX} lifecycle rules, not {len(root)}.")
    rules = []
    for number, element in enumerate(root, 1):
        try:
            rules.append(_rule(element, new_id))
        except S3Error as error:
            raise S3Error(error.code, f"Rule {number}: {error.message}", error.fields) from None
    ((rule_id, count),) = Counter(rule.id for rule in rules).most_common(1)
    if count > 1:
        raise _invalid("ID", f"The IDs of rules must be unique, but {count} rules have the ID {rule_id!r}.")
    return rules


def render_rules(rules: Sequence[LifecycleRule]) -> bytes:
    return document(ROOT, [("Rule", _shown(rule)) for rule in rules])


# Parsing


def _rule(element: Element, new_id: Callable[[], str]) -> LifecycleRule:
    rule_id, status = element.findtext("ID") or new_id(), text_in(element, "Status")
    if len(rule_id) > _ID_CHARACTERS_MAX:
        raise _invalid("ID", f"The ID can have at most {_ID_CHARACTERS_MAX} characters, not {len(rule_id)}.")
    if status not in ("Enabled", "Disabled"):
        raise S3Error("MalformedXML", f"Status must be Enabled or Disabled, not {(status or '')[:64]!r}.")
    rule = _with_actions(_with_filter(LifecycleRule(rule_id, status == "Enabled"), element), element)
    current, noncurrent = (tuple(map(_transition, element.findall(name))) for name in _TRANSITIONS)
    rule = replace(rule, transitions=current, noncurrent_transitions=noncurrent)
    if not any(child.tag in _ACTIONS + _TRANSITIONS for child in element):
        raise S3Error("InvalidRequest", f"The rule has no action. Add one of {', '.join(_ACTIONS + _TRANSITIONS)}.")
    _check_combination(rule)
    _check_order(current, rule.days, rule.date_s)
    _check_order(noncurrent, rule.noncurrent_days)
    return rule


def _with_filter(rule: LifecycleRule, element: Element) -> LifecycleRule:
    found = element.find("Filter")
    if element.find("Prefix") is not None:
        if found is not None:
            raise S3Error("MalformedXML", "A rule cannot have both Prefix and Filter. Move the prefix into the filter.")
        return replace(rule, form="Prefix", prefix=_prefix(element))
    if found is None:
        return rule
    if len(found) > 1:
        raise S3Error("MalformedXML", "Filter can have only one element. Combine several conditions in And.")
    combined = found.find("And")
    if combined is not None:
        rule, found = replace(rule, form="And"), combined
    return replace(
        rule,
        prefix=_prefix(found),
        tags=_tags(found),
        size_above=_integer(found, "ObjectSizeGreaterThan", 0, _SIZE_MAX),
        size_below=_integer(found, "ObjectSizeLessThan", 1, _SIZE_MAX),
    )


def _prefix(parent: Element) -> str | None:
    prefix = parent.findtext("Prefix")  # White space is part of the prefix.
    if prefix is not None and len(prefix.encode()) > KEY_BYTES_MAX:
        raise S3Error("InvalidRequest", f"The prefix is longer than a key can be ({KEY_BYTES_MAX} bytes).")
    return prefix


def _tags(parent: Element) -> tuple[tuple[str, str], ...]:
    pairs = []
    for tag in parent.findall("Tag"):
        pairs.append((tag.findtext("Key", ""), tag.findtext("Value", "")))
    if len(dict(pairs)) < len(pairs):
        raise S3Error("InvalidRequest", "The filter has two tags with the same key.")
    tags.checked(pairs, tags.OBJECT_TAGS_MAX)
    return tuple(pairs)


def _with_actions(rule: LifecycleRule, element: Element) -> LifecycleRule:
    if (action := element.find("Expiration")) is not None:
        rule = replace(
            rule,
            days=_integer(action, "Days", 1, _DAYS_MAX),
            date_s=_date_s(action),
            removes_markers=_boolean(action, "ExpiredObjectDeleteMarker"),
        )
        if len(action) == 0 or (rule.days is not None) + (rule.date_s is not None) + bool(rule.removes_markers) > 1:
            raise S3Error("MalformedXML", "Expiration must have one of Days, Date and ExpiredObjectDeleteMarker.")
    if (action := element.find("NoncurrentVersionExpiration")) is not None:
        kept = _integer(action, "NewerNoncurrentVersions", 1, KEPT_VERSIONS_MAX)
        # As in MinIO, the number of versions is enough.
        has_days = kept is None or action.find("NoncurrentDays") is not None
        days = _required_days(action, "NoncurrentDays") if has_days else None
        rule = replace(rule, noncurrent_days=days, kept_versions=kept)
    if (action := element.find("AbortIncompleteMultipartUpload")) is not None:
        rule = replace(rule, abort_days=_required_days(action, "DaysAfterInitiation"))
    return rule


def _transition(action: Element) -> Transition:
    days_name = "Days" if action.tag == _TRANSITIONS[0] else "NoncurrentDays"
    days, date_s = _integer(action, days_name, 0, _DAYS_MAX), _date_s(action)
    storage_class = text_in(action, "StorageClass") or ""
    if days is not None and date_s is not None:
        raise S3Error("MalformedXML", "Transition cannot have both Days and Date.")
    if not CLASS_NAME.fullmatch(storage_class):
        raise S3Error("InvalidStorageClass", f"{action.tag} cannot have the StorageClass {storage_class[:80]!r}.")
    kept = _integer(action, "NewerNoncurrentVersions", 1, KEPT_VERSIONS_MAX)
    # mc leaves out a number of days that is 0.
    return Transition(storage_class, days or 0 if date_s is None else None, date_s, kept)


def _check_order(transitions: Sequence[Transition], last_days: int | None, last_date_s: int | None = None) -> None:
    """Checks the transitions of one kind against each other, and against the expiration that follows them."""
    if not transitions:
        return
    days = [each for each in (*(each.days for each in transitions), last_days) if each is not None]
    dates = [each for each in (*(each.date_s for each in transitions), last_date_s) if each is not None]
    times, last = days or dates, last_days or last_date_s
    if days and dates:
        raise S3Error("InvalidRequest", "The transitions and the expiration of a rule cannot mix Days and Date.")
    if len({each.storage_class for each in transitions}) < len(transitions):
        raise S3Error("InvalidRequest", "The transitions of a rule must have different storage classes.")
    if len(set(times)) < len(times) or last not in (None, max(times)):
        raise _invalid("Transition", "Each transition must have a time of its own, before that of the expiration.")


def _check_combination(rule: LifecycleRule) -> None:
    if rule.size_above is not None and rule.size_below is not None and rule.size_above >= rule.size_below:
        raise S3Error("InvalidRequest", "ObjectSizeGreaterThan must be less than ObjectSizeLessThan.")
    keeps = rule.kept_versions is not None or any(each.kept_versions for each in rule.noncurrent_transitions)
    if keeps and rule.form == "Prefix":
        raise S3Error("InvalidRequest", "NewerNoncurrentVersions requires a Filter. Move the prefix into one.")
    if (rule.tags or rule.has_size_filter) and (rule.removes_markers or rule.abort_days is not None):
        name = "ExpiredObjectDeleteMarker" if rule.removes_markers else "AbortIncompleteMultipartUpload"
        raise S3Error("InvalidRequest", f"{name} cannot be combined with a filter on tags or sizes. Use two rules.")


def _required_days(parent: Element, name: str) -> int:
    days = _integer(parent, name, 1, _DAYS_MAX)
    if days is None:
        raise S3Error("MalformedXML", f"{parent.tag} must have {name}.")
    return days


def _integer(parent: Element, name: str, least: int, most: int) -> int | None:
    text = text_in(parent, name)
    if text is None:
        return None
    if not _is_integer(text):
        raise S3Error("MalformedXML", f"{name} must be an integer, not {text[:64]!r}.")
    if not least <= int(text) <= most:
        raise _invalid(name, f"{name} must be from {least} to {most}, not {text}.")
    return int(text)


def _boolean(parent: Element, name: str) -> bool | None:
    text = text_in(parent, name)
    if text is not None and text.lower() not in ("true", "false"):
        raise S3Error("MalformedXML", f"{name} must be true or false, not {text[:64]!r}.")
    return None if text is None else text.lower() == "true"


def _date_s(parent: Element) -> int | None:
    text = text_in(parent, "Date")
    if text is None:
        return None
    try:
        moment = datetime.fromisoformat(text)
        seconds = moment.replace(tzinfo=moment.tzinfo or UTC).astimezone(UTC).timestamp()
    except ValueError, OverflowError:
        raise S3Error("MalformedXML", f"Date must be like 2030-01-31T00:00:00Z, not {text[:64]!r}.") from None
    if seconds % DAY_S or seconds < 0 or moment.microsecond:  # A float rounds the microseconds of a distant date.
        raise _invalid("Date", f"Date must be at midnight UTC and not before 1970, not {text[:64]}.")
    return int(seconds)


def _invalid(name: str, message: str) -> S3Error:
    return S3Error("InvalidArgument", message, {"ArgumentName": name})


# Rendering


def _shown(rule: LifecycleRule) -> _Children:
    conditions = [
        *_present(Prefix=rule.prefix),
        *[("Tag", _present(Key=key, Value=value)) for key, value in rule.tags],
        *_present(ObjectSizeGreaterThan=rule.size_above, ObjectSizeLessThan=rule.size_below),
    ]
    if rule.form == "And":
        conditions = [("And", conditions)]
    if rule.form != "Prefix":
        conditions = [("Filter", conditions)]
    actions = (
        _present(Date=_date(rule.date_s), Days=rule.days, ExpiredObjectDeleteMarker=rule.removes_markers),
        _present(NoncurrentDays=rule.noncurrent_days, NewerNoncurrentVersions=rule.kept_versions),
        _present(DaysAfterInitiation=rule.abort_days),
    )
    return [
        ("ID", rule.id),
        *conditions,
        ("Status", "Enabled" if rule.is_enabled else "Disabled"),
        *[(name, content) for name, content in zip(_ACTIONS, actions, strict=True) if content],
        *[(_TRANSITIONS[0], _shown_transition(each, "Days")) for each in rule.transitions],
        *[(_TRANSITIONS[1], _shown_transition(each, "NoncurrentDays")) for each in rule.noncurrent_transitions],
    ]


def _shown_transition(shown: Transition, days_name: str) -> _Children:
    times = _present(Date=_date(shown.date_s), **{days_name: shown.days})
    return times + _present(NewerNoncurrentVersions=shown.kept_versions, StorageClass=shown.storage_class)


def _date(date_s: int | None) -> str | None:
    return None if date_s is None else f"{datetime.fromtimestamp(date_s, UTC):%Y-%m-%dT%H:%M:%S}.000Z"


def _present(**values: str | int | None) -> _Children:
    return [(name, value) for name, value in values.items() if value is not None]
