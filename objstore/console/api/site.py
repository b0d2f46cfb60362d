"""Handlers for administrators' requests about the second site."""

from collections.abc import Mapping
from typing import Any

from objstore.admin.site import operations
from objstore.console.api.request import AdminRequest


def status(asked: AdminRequest) -> Mapping[str, Any]:
    return operations.site_status(asked.directory)


def act(asked: AdminRequest) -> Mapping[str, Any]:
    return operations.act(asked.directory, asked.fields(), asked.author)
