"""Handlers for administrators' requests about the usage and the limits of users and buckets."""

from collections.abc import Mapping
from typing import Any

from objstore.admin import rate_limits
from objstore.admin.usage import cluster_usage
from objstore.cluster.strict_json import BadFields
from objstore.console.api.request import AdminRequest
from objstore.core.rate_limits import NAME_MAX, RateLimit
from objstore.core.usage import DEFAULT_PERIOD


def usage(asked: AdminRequest) -> Mapping[str, Any]:
    return cluster_usage(asked.directory, asked.name or DEFAULT_PERIOD)


def list_limits(asked: AdminRequest) -> Mapping[str, Any]:
    return rate_limits.list_limits(asked.directory)


def change_limit(asked: AdminRequest) -> Mapping[str, Any]:
    fields = asked.fields()
    rates = {name: fields.number(name) for name in RateLimit._fields if name in fields}
    if not rates:
        raise BadFields("expected requests, bandwidth or both")
    kind, name = fields.text("kind"), fields.long_text("name", NAME_MAX)
    return rate_limits.change_limit(asked.directory, kind, name, rates, asked.author)
