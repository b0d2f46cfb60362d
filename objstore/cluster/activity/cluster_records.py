"""Sends a RecordQuery to all nodes through their agents, and merges the responses."""

import json
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from operator import itemgetter

from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.activity.pages import RESPONSE_BYTES_MAX, RecordPage, RecordQuery, node_page
from objstore.cluster.agent.rpc import AgentRpc, peer_of
from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import MEMBERS_FILE
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

POLL_S = 0.4
"""The pause between the queries of a trace."""
_FOLLOW_S, _SEARCH_S = 3.0, 10.0
"""The deadlines for all nodes together. A search may have to parse a node's whole spool."""


def cluster_page(records: NodeRecords, query: RecordQuery) -> RecordPage:
    """Returns the response of the cluster to which a node belongs. A node that fails keeps its cursor.

    It blocks. Raises DomainError or OSError if the other nodes cannot be determined.
    """
    timeout_s = _SEARCH_S if query.recent_count else _FOLLOW_S
    calls = {name: partial(_or_problem, name, call) for name, call in _calls(records, query, timeout_s).items()}
    pages, merged = call_with_timeout(calls, timeout_s), RecordPage(cursors=dict(query.cursors))
    for name in calls:
        page = pages.get(name) or RecordPage(problems={name: "no response"})
        merged.records += page.records
        merged.cursors |= page.cursors
        merged.problems |= page.problems
        merged.missed_count += page.missed_count
        merged.has_more |= page.has_more
    merged.records.sort(key=itemgetter("time"))
    if not query.cursors:
        del merged.records[: max(0, len(merged.records) - query.recent_count)]
    return merged


def _calls(records: NodeRecords, query: RecordQuery, timeout_s: float) -> dict[str, Callable[[], RecordPage]]:
    if not presence.exists(records.swift_dir / MEMBERS_FILE):
        name = records.node_name()
        return {name: partial(node_page, records, name, query)}
    membership, _ = own_membership(records.swift_dir, Fs())
    rpc = AgentRpc(ClusterKeyStore(records.swift_dir, Fs()).signing, membership.node_id)
    return {
        node.name: partial(node_page, records, node.name, query)
        if node.id == membership.node_id
        else partial(_remote_page, rpc, node, query, timeout_s)
        for node in membership.members.nodes
    }


def _remote_page(rpc: AgentRpc, node: ClusterMember, query: RecordQuery, timeout_s: float) -> RecordPage:
    own = replace(query, cursors={name: text for name, text in query.cursors.items() if name == node.name})
    body = json.dumps(own.to_json()).encode()
    response = rpc.body_of(
        peer_of(node), "POST", "/v1/records", body, timeout_s=timeout_s, answer_max=RESPONSE_BYTES_MAX
    )
    return RecordPage.parse(Fields.parse(response, f"{node.name}: records"))


def _or_problem(name: str, call: Callable[[], RecordPage]) -> RecordPage:
    try:
        return call()
    except (DomainError, OSError) as error:
        return RecordPage(problems={name: str(error)})
