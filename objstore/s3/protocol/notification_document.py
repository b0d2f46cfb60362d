"""Parsing, validation and rendering of the NotificationConfiguration document. The module is pure.

See docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketNotificationConfiguration.html.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import combinations
from xml.etree.ElementTree import Element

from objstore.core.events.rules import EVENT_TYPES, NotificationRule
from objstore.core.events.targets import target_name_in
from objstore.s3.protocol.documents import Content, document, parsed, text_in
from objstore.s3.protocol.errors import S3Error, not_implemented
from objstore.s3.protocol.target import KEY_BYTES_MAX

ROOT = "NotificationConfiguration"
RULES_MAX = 100
_ID_CHARACTERS_MAX = 255
_FORMS = {f"{form}Configuration": form for form in ("Topic", "Queue", "CloudFunction")}
_UNSUPPORTED_GROUPS = (
    "IntelligentTiering", "LifecycleTransition", "ObjectAccessed", "ObjectAcl", "ObjectRestore", "ObjectTagging",
    "ReducedRedundancyLostObject", "Replication",
)  # fmt: skip


def notification_rules_of(body: bytes, new_id: Callable[[], str]) -> list[NotificationRule]:
    """Parses a document. `new_id` returns an id for a rule that has none. Raises S3Error."""
    root = parsed(body, ROOT)
    if root.find("EventBridgeConfiguration") is not None:
        raise not_implemented("EventBridge")
    _check_children(root, (), repeated=tuple(_FORMS))
    if len(root) > RULES_MAX:
        raise _invalid(ROOT, str(len(root)), f"A bucket can have at most {RULES_MAX} notification rules.")
    rules = [_rule(element, new_id) for element in root]
    for first, second in combinations(rules, 2):
        if first.id == second.id:
            raise _invalid("Id", first.id, "The Ids of notification rules must be unique.")
        if first.overlaps(second):
            raise S3Error(
                "InvalidArgument",
                f"Configuration is ambiguously defined. The rules {first.id!r} and {second.id!r} have an event type in "
                "common, and their prefixes and suffixes overlap.",
            )
    return rules


def render_notification_rules(rules: Sequence[NotificationRule]) -> bytes:
    ordered = [(tag, rule) for tag, form in _FORMS.items() for rule in rules if rule.form == form]
    return document(ROOT, [(tag, _shown(rule)) for tag, rule in ordered])


def _rule(element: Element, new_id: Callable[[], str]) -> NotificationRule:
    form = _FORMS[element.tag]
    _check_children(element, ("Id", form, "Filter"), repeated=("Event",))
    rule_id, arn = element.findtext("Id") or new_id(), text_in(element, form)
    types = tuple(dict.fromkeys(_event_type((each.text or "").strip()) for each in element.findall("Event")))
    if arn is None or not types:
        raise S3Error("MalformedXML", f"{element.tag} must contain {form} and at least one Event.")
    if len(rule_id) > _ID_CHARACTERS_MAX:
        raise _invalid("Id", rule_id, f"The Id can have at most {_ID_CHARACTERS_MAX} characters.")
    if target_name_in(arn) is None:
        raise _invalid(form, arn, "The ARN could not be parsed. Expected arn:objstore:sqs::NAME:KIND.")
    conditions = _conditions(element.find("Filter"))
    return NotificationRule(rule_id, arn, types, conditions.get("prefix"), conditions.get("suffix"), form)


def _event_type(name: str) -> str:
    if name in EVENT_TYPES:
        return name
    supported = "s3:ObjectCreated:*, s3:ObjectRemoved:* and s3:LifecycleExpiration:* (in mc: --event put,delete)"
    if name.removeprefix("s3:").partition(":")[0] in _UNSUPPORTED_GROUPS:
        raise not_implemented(f"the event type {name[:64]}, only {supported}")
    raise _invalid("Event", name, f"The event is not supported for notifications. The types are {supported}.")


def _conditions(element: Element | None) -> dict[str, str]:
    """Returns the prefix and the suffix in a Filter, by those names."""
    found: dict[str, str] = {}
    if element is None:
        return found
    _check_children(element, ("S3Key",))
    for key in element:
        _check_children(key, (), repeated=("FilterRule",))
        for condition in key:
            _check_children(condition, ("Name", "Value"))
            name, value = (text_in(condition, "Name") or "").lower(), condition.findtext("Value", "")
            if name not in ("prefix", "suffix"):
                raise _invalid("FilterRule.Name", name, "The name of a filter rule must be either prefix or suffix.")
            if name in found:
                raise _invalid("FilterRule.Name", name, f"A filter cannot have more than one {name} rule.")
            if len(value.encode()) > KEY_BYTES_MAX:
                raise _invalid("FilterRule.Value", value, f"The {name} can have at most {KEY_BYTES_MAX} bytes.")
            found[name] = value
    return found


def _check_children(parent: Element, single: Sequence[str], repeated: Sequence[str] = ()) -> None:
    for name, count in Counter(child.tag for child in parent).items():
        if name not in single and name not in repeated:
            known = ", ".join((*single, *repeated))
            raise S3Error("MalformedXML", f"{parent.tag} can contain {known}, but not {name[:64]}.")
        if count > 1 and name in single:
            raise S3Error("MalformedXML", f"{parent.tag} can contain only one {name}.")


def _invalid(name: str, value: str, message: str) -> S3Error:
    return S3Error("InvalidArgument", message, {"ArgumentName": name, "ArgumentValue": value[:256]})


def _shown(rule: NotificationRule) -> Content:
    content: list[tuple[str, Content]] = [("Id", rule.id), (rule.form, rule.arn)]
    content += [("Event", name) for name in rule.types]
    conditions: Content = [
        ("FilterRule", [("Name", name), ("Value", value)])
        for name, value in (("prefix", rule.prefix), ("suffix", rule.suffix))
        if value is not None
    ]
    return [*content, ("Filter", [("S3Key", conditions)])] if conditions else content
