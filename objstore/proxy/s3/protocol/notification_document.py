"""Parsing, validation and rendering of the NotificationConfiguration document. The module is pure.

See docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketNotificationConfiguration.html.
"""

from collections.abc import Callable, Container, Sequence
from itertools import combinations
from xml.etree.ElementTree import Element

from objstore.core.events.rules import EVENT_TYPES, NotificationRule
from objstore.core.events.targets import target_name_in
from objstore.http.s3_documents import Content, document, text_in
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX

ROOT = "NotificationConfiguration"
RULES_MAX = 100
_ID_CHARACTERS_MAX = 255
_FORMS = {f"{form}Configuration": form for form in ("Topic", "Queue", "CloudFunction")}
_UNSUPPORTED_GROUPS = (
    "IntelligentTiering", "LifecycleTransition", "ObjectAcl", "ObjectRestore", "ObjectTagging", "ObjectTransition",
    "ReducedRedundancyLostObject", "Replication", "Scanner",
)  # fmt: skip
_REPEATED = (
    "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or overlapping "
    "combinations of prefixes and suffixes for the same event types"
)
"""`mc event add --ignore-existing` reports success for an error with this text, so only a needless rule gets it."""


def notification_rules_of(body: bytes, new_id: Callable[[], str]) -> list[NotificationRule]:
    """Parses a document. `new_id` returns an id for a rule that has none. Raises S3Error."""
    root = parsed(body, ROOT)
    if len(root) > RULES_MAX:
        raise invalid_argument(ROOT, str(len(root)), f"A bucket can have at most {RULES_MAX} notification rules.")
    rules = [_rule(element, new_id) for element in root]
    for first, second in combinations(rules, 2):
        if first.id == second.id:
            raise invalid_argument("Id", first.id, "The Ids of notification rules must be unique.")
        if first.overlaps(second):
            repeated = f" {_REPEATED} adds nothing." if second.repeats(first) else ""
            raise invalid_argument(
                "Id",
                second.id,
                f"Configuration is ambiguously defined. The rules {first.id!r} and {second.id!r} have the target and "
                f"an event type in common, and their prefixes and suffixes overlap.{repeated}",
            )
    return rules


def render_notification_rules(rules: Sequence[NotificationRule]) -> bytes:
    ordered = [(tag, rule) for tag, form in _FORMS.items() for rule in rules if rule.form == form]
    return document(ROOT, [(tag, _shown(rule)) for tag, rule in ordered])


def _rule(element: Element, new_id: Callable[[], str]) -> NotificationRule:
    form = _FORMS[element.tag]
    rule_id, arn = element.findtext("Id") or new_id(), text_in(element, form)
    types = tuple(dict.fromkeys(event_type((each.text or "").strip()) for each in element.findall("Event")))
    if arn is None or not types:
        raise S3Error("MalformedXML", f"{element.tag} must contain {form} and at least one Event.")
    if len(rule_id) > _ID_CHARACTERS_MAX:
        raise invalid_argument("Id", rule_id, f"The Id can have at most {_ID_CHARACTERS_MAX} characters.")
    if target_name_in(arn) is None:
        raise invalid_argument(form, arn, "The ARN could not be parsed. Expected arn:objstore:sqs::NAME:KIND.")
    conditions = _conditions(element.find("Filter"))
    return NotificationRule(rule_id, arn, types, conditions.get("prefix"), conditions.get("suffix"), form)


def event_type(name: str, known: Container[str] = EVENT_TYPES) -> str:
    """Returns the name of a supported event type. Raises S3Error."""
    if name in known:
        return name
    supported = (
        "s3:ObjectCreated:*, s3:ObjectRemoved:*, s3:ObjectAccessed:* and s3:LifecycleExpiration:* (in mc: put, delete "
        "and get)"
    )
    if name.removeprefix("s3:").partition(":")[0] in _UNSUPPORTED_GROUPS:
        raise not_implemented(f"the event type {name[:64]}, only {supported}")
    raise invalid_argument("Event", name, f"The event is not supported for notifications. The types are {supported}.")


def _conditions(element: Element | None) -> dict[str, str]:
    """Returns the prefix and the suffix in a Filter, by those names."""
    found: dict[str, str] = {}
    if element is None:
        return found
    for key in element:
        for condition in key:
            name, value = (text_in(condition, "Name") or "").lower(), condition.findtext("Value", "")
            if name not in ("prefix", "suffix"):
                raise invalid_argument(
                    "FilterRule.Name", name, "The name of a filter rule must be either prefix or suffix."
                )
            if name in found:
                raise invalid_argument("FilterRule.Name", name, f"A filter cannot have more than one {name} rule.")
            if len(value.encode()) > KEY_BYTES_MAX:
                raise invalid_argument("FilterRule.Value", value, f"The {name} can have at most {KEY_BYTES_MAX} bytes.")
            found[name] = value
    return found


def _shown(rule: NotificationRule) -> Content:
    content: list[tuple[str, Content]] = [("Id", rule.id), (rule.form, rule.arn)]
    content += [("Event", name) for name in rule.types]
    conditions: Content = [
        ("FilterRule", [("Name", name), ("Value", value)])
        for name, value in (("prefix", rule.prefix), ("suffix", rule.suffix))
        if value is not None
    ]
    return [*content, ("Filter", [("S3Key", conditions)])] if conditions else content
