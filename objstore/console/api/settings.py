"""Handlers for administrators' requests about the cluster's settings. No response contains a secret."""

from collections.abc import Mapping
from typing import Any

from objstore.admin.configuration import settings
from objstore.cluster.strict_json import BadFields
from objstore.console.api.common_settings import topics_for
from objstore.console.api.request import AdminRequest

_NAMES_MAX = 100
_VALUE_MAX = 8192


def list_settings(asked: AdminRequest) -> Mapping[str, Any]:
    found = settings.list_settings(asked.directory, asked.name, is_remote=True)
    return found if asked.name else found | {"topics": topics_for({row["name"] for row in found["settings"]})}


def change(asked: AdminRequest) -> Mapping[str, Any]:
    fields = asked.fields().object("values")
    values = {
        name: None if fields.plain()[name] is None else fields.long_text(name, _VALUE_MAX)
        for name in fields.names(_NAMES_MAX)
    }
    if not values:
        raise BadFields("values: expected at least one setting")
    seen = asked.fields().object("if_versions") if "if_versions" in asked.fields() else None
    versions = None if seen is None else {name: seen.number(name) for name in seen.names(_NAMES_MAX)}
    return settings.change_settings(asked.directory, values, asked.author, is_remote=True, if_versions=versions)


def add_key(asked: AdminRequest) -> Mapping[str, Any]:
    return settings.add_key(asked.directory, asked.fields().text("id"), asked.author)


def differences(asked: AdminRequest) -> Mapping[str, Any]:
    return settings.differences(asked.directory)
