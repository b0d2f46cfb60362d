"""The handler for the viewer of the nodes' logs, and for `objstore logs` from another host."""

from collections.abc import Mapping
from typing import Any

from objstore.admin.cluster_logs import cluster_log_page
from objstore.cluster.log_search.pages import LogQuery
from objstore.console.api.request import AdminRequest


def query(asked: AdminRequest) -> Mapping[str, Any]:
    return cluster_log_page(asked.directory, LogQuery.parse(asked.fields())).to_json()
