"""The sharded listings of release 0.3, which had parsed items. Today's page holds the servers' JSON instead."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any, NamedTuple

from objstore.core.http.headers import title
from objstore.core.listing import Selection, after_prefix
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing import selection_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.peers.exchange import BackendRequest
from objstore.proxy.responses import failure
from objstore.proxy.services import Services
from objstore.proxy.shards.listing import ShardedListing
from objstore.proxy.shards.page import ShardedPage, least_upper
from objstore.proxy.shards.reads import ShardReads, ShardUnavailable
from objstore.proxy.shards.swift_listing import SwiftShardedListing
from objstore.wire.container_info import SHARD_GENERATION
from objstore.wire.header_values import count
from objstore.wire.request import POLICY_INDEX
from objstore.wire.shard_routes import Span
from objstore.wire.update_targets import shard_path

Item = Mapping[str, Any]


class NameSpan(NamedTuple):
    """The names with lower < name <= upper. "" is unbounded on either side."""

    lower: str = ""
    upper: str = ""

    @property
    def is_empty(self) -> bool:
        return bool(self.upper) and self.upper <= self.lower

    def within(self, other: NameSpan) -> NameSpan:
        return NameSpan(max(self.lower, other.lower), least_upper(self.upper, other.upper))


class ShardItems(NamedTuple):
    """The items of one database. If is_sharded, the container has shards with further items."""

    items: list[Item]
    is_sharded: bool


# ShardedPage

page_items = property(lambda page: json.loads(page.body))
missing_count = property(lambda page: page._selection.limit - page.item_count)


def next_span(page: ShardedPage, spans: Iterable[NameSpan]) -> NameSpan | None:
    """Returns the next span to list, which no bound of `spans` divides, or None if the page is complete."""
    bounds = sorted({bound for span in spans for bound in span if bound})
    found = next(page.next_spans([Span("", *pair) for pair in pairwise(["", *bounds, ""])]), None)
    return None if found is None else NameSpan(found.lower, found.upper)


def may_include(page: ShardedPage, span: NameSpan) -> bool:
    """Returns whether the markers and the prefix leave any names in a span."""
    prefix = page._selection.scope[0]
    if span.upper and (span.upper <= page._after or span.upper < prefix):
        return False
    before = least_upper(page._before, after_prefix(prefix) or "")
    return not before or max(span.lower, page._after) < before


def selection_in(current: Callable[..., Selection], self: ShardedPage, span: NameSpan, limit: int) -> Selection:
    return replace(current(self, span), limit=limit)


def add_items(page: ShardedPage, items: Iterable[Item]) -> None:
    """Adds objects and subdirectories as a container server has listed them."""
    page.add_objects({"name": item["subdir"]} if "subdir" in item else item for item in items)


# Requests


def read_items(reads: ShardReads, path: str, selection: Selection) -> ShardItems:
    """Returns an ordinary listing of one database."""
    body, is_sharded = reads.listing(path, selection)
    try:
        return ShardItems(json.loads(body or b"[]"), is_sharded)
    except ValueError as error:
        raise ShardUnavailable(path, repr(error)) from None


def run_listing(current: Callable[..., Any], self: ShardedListing) -> list[Item]:
    """Returns the items of the page, whether objstore or Swift has sharded the container."""
    reads, selection = self._reads, self._selection
    if not (generation := reads.head_of_root().headers.get(SHARD_GENERATION)):
        return list(json.loads(SwiftShardedListing(reads, selection).run().body))
    found = current(self, generation)
    return read_items(reads, reads.root, selection).items if found is None else list(json.loads(found[0].body))


def with_sharded_rows(services: Services, request: Request, root: str, response: Response) -> Response:
    """Returns the response to a GET of account/container `root`, with the headers of the root's own `response`."""
    selection = selection_of(request, services.cluster.limits.container_listing_limit)
    reads = ShardReads(services, request, root, count(response.headers, POLICY_INDEX))
    try:
        body = json.dumps(run_listing(ShardedListing.run, ShardedListing(reads, selection))).encode()
    except ShardUnavailable as error:
        services.logger.warning("container=%r %s: the sharded container cannot be listed", root, error)
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)
    return Response(HTTPStatus.OK, {**response.headers, "content-length": str(len(body))}, body)


def shard_of(requests: Sequence[BackendRequest]) -> str | None:
    """Returns the shard that the requests of one write named, as account/container, or None for the root."""
    headers = dict(requests[0].headers) if requests else {}
    return shard_path(lambda name: headers.get(title(name)))
