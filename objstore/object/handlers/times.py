"""The handlers of quorum reads (core/wire/consistency/times.py), for both of which a client is waiting.

TIMES returns a replica's timestamps. SPREAD pushes the replica to other drives, for read repair.
"""

from collections.abc import Iterable
from functools import partial
from urllib.parse import unquote

from objstore.core.errors import BadRequest, Damaged
from objstore.core.names import backend_path
from objstore.core.wire.consistency.times import PROTOCOL, TO, devices_in, response_line, timestamp_in
from objstore.core.wire.entries import KEY_HEAD
from objstore.core.wire.object_read import CHANGED, WRITTEN, not_found_headers
from objstore.http.protocol.lines import LineResponder
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import status_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.fragment_spread import FragmentSpread
from objstore.replication.objects.drive_source import DriveSource
from objstore.replication.objects.ssync_sender import SsyncPartition, SsyncSender
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.storage.address import ObjectAddress
from objstore.storage.keys import names_whole_key
from objstore.storage.replicas import ObjectReplica, times_of
from objstore.storage.resolve import LiveSet, versions_of


class TimesHandler:
    """The handler of TIMES, both as a single request and as a line protocol."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context

    def __call__(self, request: Request) -> Response:
        """Handles a request. Raises BadRequest, UnknownPolicy or DeviceUnavailable."""
        if request.header("upgrade") == PROTOCOL:
            return Response(HTTPStatus.SWITCHING_PROTOCOLS, {"upgrade": PROTOCOL}, LineResponder(self._line))
        return times_response(self._context, self._context.locate(request)[1])

    def _line(self, query: str) -> str:
        context = self._context
        try:
            policy, _, target = query.partition(" ")
            path = backend_path(unquote(target, "latin-1"), 5, 5)
            response = times_response(context, context.address(path, context.policy_of(policy)))
        except Exception as error:  # Each line is a request boundary.
            status = status_of(error)
            if status is None:
                context.logger.exception("query=%r: unexpected error", query)
            return response_line(status or HTTPStatus.INTERNAL_SERVER_ERROR, {})
        return response_line(response.status, response.headers)


def times_response(context: ObjectContext, address: ObjectAddress) -> Response:
    """Returns the response to TIMES."""
    primaries = context.primaries(address)
    if names_whole_key(address):
        null = context.null_address(address)
        read = context.engine(null).latest_entry
        sync_headers, latest = context.threads.read_short(address.device, context.read_vouched, null, read)
        headers, live = {**sync_headers, **primaries, KEY_HEAD: latest.head.dump()}, latest.live
        if not latest.head.position:
            return Response(HTTPStatus.NOT_FOUND, headers | not_found_headers(latest.last_removal))
    else:
        sync_headers, live = context.threads.read_short(
            address.device, context.read_vouched, address, context.true_state
        )
        headers = sync_headers | primaries
    return Response(HTTPStatus.NOT_FOUND if live.data is None else HTTPStatus.OK, headers | times_headers(live))


def times_headers(live: LiveSet) -> dict[str, str]:
    headers = versions_of(live).headers() if live.fragments else {}
    if live.timestamp is not None:
        headers[CHANGED] = live.timestamp.internal
    if live.data is not None:
        headers[WRITTEN] = live.data.timestamp.internal
    return headers


class RepairPushHandler:
    """The handler of SPREAD."""

    def __init__(
        self,
        context: ObjectContext,
        sender: SsyncSender,
        withdrawals: AbortedWrites,
        fragments: FragmentSpread | None,
    ) -> None:
        self._context = context
        self._sender = sender
        self._withdrawals = withdrawals
        self._fragments = fragments

    def __call__(self, request: Request) -> Response:
        """Pushes the object to the drives that the request names. Raises BadRequest, UnknownPolicy, Damaged or
        DeviceUnavailable."""
        _, address = self._context.locate(request)
        targets = devices_in(request.header(TO))
        if not targets:
            raise BadRequest(f"{TO}: expected drive IDs")
        if self._context.threads.read_short(address.device, self._context.lost_state, address) is not None:
            raise Damaged("The object")
        check = partial(self._context.threads.check, address.device)
        scheme = self._context.schemes.get(address.policy_index)
        if self._fragments is not None and scheme is not None:
            version = timestamp_in({WRITTEN: request.header(WRITTEN) or ""}, WRITTEN)
            repaired = unless_stalled(partial(self._fragments.push, scheme, address, targets, version), check)
            return Response(HTTPStatus.OK, {TO: ",".join(map(str, repaired))})
        return unless_stalled(partial(self._push, address, targets), check)

    def _push(self, address: ObjectAddress, targets: Iterable[int]) -> Response:
        context = self._context
        live = context.threads.read_short(address.device, context.engine(address).live, address)
        times = times_of(live)
        repaired = []
        if times is not None:
            subject = SsyncPartition(address.policy_index, address.partition)
            source = DriveSource(context.engine(address), context.secrets, context.threads, address.device, subject)
            replica = ObjectReplica(address.hash_hex, times, live.names)
            for node in context.placement.nodes(address.policy_index, targets):
                guarded = self._withdrawals.giving(source, address, node.id)
                outcome = self._sender.synchronise(node, subject, [replica], guarded, is_urgent=True)
                if outcome.failure is None:
                    repaired.append(str(node.id))
                else:
                    context.logger.warning("name=%r repair push failed: %s", address.name, outcome.failure)
        return Response(HTTPStatus.OK, {TO: ",".join(repaired)})
