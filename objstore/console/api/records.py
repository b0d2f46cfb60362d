"""The handler for administrators' traces and searches of the records of requests."""

from collections.abc import Mapping
from typing import Any

from objstore.cluster.activity.cluster_records import cluster_page
from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.activity.pages import RecordQuery
from objstore.console.api.request import AdminRequest
from objstore.runtime.config.cluster import load_cluster


def query(asked: AdminRequest) -> Mapping[str, Any]:
    settings = load_cluster(asked.directory.etc).recording
    page = cluster_page(NodeRecords.beside(asked.directory.etc), RecordQuery.parse(asked.body))
    return {**page.to_json(), "is_audited": bool(settings.audit_file or settings.audit_targets)}
