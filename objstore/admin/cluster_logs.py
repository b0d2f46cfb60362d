"""Sends a LogQuery to all machines through their agents, and merges the responses.

`objstore logs`, the console's viewer and the bug report all use cluster_log_page().
"""

import json
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from operator import attrgetter

from objstore.admin.fan_out import query_other_nodes
from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.log_search.lines import escaped
from objstore.cluster.log_search.pages import LogPage, LogQuery
from objstore.cluster.log_search.reading import FOLLOW_S, SEARCH_S, THIS_MACHINE, machine_page
from objstore.cluster.state.members import ClusterMember
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout

_TRANSFER_S = 3.0
"""The time that a machine gets in addition to that of its reading."""
_ALL_PAGES_BYTES = 32 << 20
"""The machines share this budget, so that memory does not grow with the cluster."""
_OTHERS = "the other nodes"


def cluster_log_page(directory: ClusterDirectory, query: LogQuery) -> LogPage:
    """Returns the response of the cluster, running or not, to which a directory belongs. It blocks.

    A machine that fails is named in `problems`, and keeps its cursor.
    """
    page, own, members = LogPage(cursors=dict(query.cursors)), THIS_MACHINE, []
    try:
        if is_multi_node(directory):
            client = connect(directory)
            own, members = client.me.name, [node.name for node in client.members.nodes]
    except (DomainError, OSError) as error:
        page.problems[_OTHERS] = escaped(str(error))
    page.nodes.update(members)
    asked = [query.node] if query.node in members else members or [own]
    query = replace(query, page_bytes=min(query.page_bytes, _ALL_PAGES_BYTES // len(asked)))
    timeout_s = (FOLLOW_S if query.cursors else SEARCH_S) + _TRANSFER_S
    calls: dict[str, Callable[[], LogPage]] = {}
    if own in asked:
        calls[own] = partial(_own_page, directory, own, query, timeout_s)
    if set(asked) != {own}:
        calls[_OTHERS] = partial(_other_pages, directory, frozenset(asked), query, timeout_s)
    # Each call has its own deadline. That of the other nodes is longer in a cluster of hundreds.
    responses = call_with_timeout(calls, timeout_s * (2 + len(asked) // 100))
    for name in calls:
        page.add(responses.get(name) or LogPage(problems={name: "no response"}))
    page.lines.sort(key=attrgetter("time"))
    if not query.cursors:
        _keep_last(page, query.last)
    return page


def _own_page(directory: ClusterDirectory, own: str, query: LogQuery, timeout_s: float) -> LogPage:
    def read() -> LogPage:
        try:
            return machine_page(directory, own, query)
        except OSError as error:
            return LogPage(problems={own: escaped(str(error))})

    stalled = LogPage(problems={own: f"reading {escaped(str(directory.log))} took more than {timeout_s:g} s"})
    return call_with_timeout({own: read}, timeout_s).get(own, stalled)


def _other_pages(directory: ClusterDirectory, asked: frozenset[str], query: LogQuery, timeout_s: float) -> LogPage:
    def ask(client: CoordinatorClient, node: ClusterMember) -> LogPage:
        if node.name not in asked:
            return LogPage()
        own = replace(query, cursors={name: text for name, text in query.cursors.items() if name == node.name})
        return LogPage.parse(client.query_logs(node, json.dumps(own.to_json()).encode(), timeout_s))

    try:
        responses = query_other_nodes(directory, ask, timeout_s)
    except (DomainError, OSError) as error:
        return LogPage(problems={_OTHERS: escaped(str(error))})
    page = LogPage(problems={name: escaped(text) for name, text in responses.problems.items()})
    for each in responses.good.values():
        page.add(each)
    return page


def _keep_last(page: LogPage, count: int) -> None:
    """Cuts the lines of a search. What a machine has not searched does not matter if it would be cut anyway."""
    del page.lines[: max(0, len(page.lines) - count)]
    if page.lines and len(page.lines) == count:
        page.unsearched = {name: time for name, time in page.unsearched.items() if time > page.lines[0].time}
