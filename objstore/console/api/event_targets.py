"""Handlers for administrators' requests about the targets of events. No response contains a secret."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from objstore.admin import journal
from objstore.admin.event_targets import LocalTargets
from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.cluster.strict_json import BadFields
from objstore.console.api.request import AdminRequest
from objstore.core.events.targets import EventTarget

_TEXT_MAX = 16_384
_ACCOUNTS_MAX = 1000


def list_targets(asked: AdminRequest) -> Mapping[str, Any]:
    return {"targets": _targets(asked).all()}


def add(asked: AdminRequest) -> Mapping[str, Any]:
    fields = asked.fields()
    accounts = fields.plain().get("accounts")
    if not isinstance(accounts, list) or len(accounts) > _ACCOUNTS_MAX or not all(isinstance(a, str) for a in accounts):
        raise BadFields(f"accounts: expected a list of at most {_ACCOUNTS_MAX} names")
    limits = fields.number("backlog_limit", 1), fields.text("when_full")
    target = EventTarget(fields.text("name"), "", "", *limits, tuple(accounts))
    address = TargetAddress(*(fields.long_text(name, _TEXT_MAX) for name in ("url", "secret", "authorities")))
    return {"arn": _targets(asked).add(target, address, replaces=fields.truth("replace"))}


def probe(asked: AdminRequest) -> Mapping[str, Any]:
    _targets(asked).test(asked.fields().text("name"))
    return {}


def remove(asked: AdminRequest) -> Mapping[str, Any]:
    return {
        "discarded": _targets(asked).remove(asked.name, discards=bool(asked.body) and asked.fields().truth("discard"))
    }


def _targets(asked: AdminRequest) -> LocalTargets:
    return LocalTargets(asked.directory.etc, partial(journal.note, asked.directory, asked.author))
