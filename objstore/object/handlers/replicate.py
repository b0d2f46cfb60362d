"""The REPLICATE handler of the object server.

It serves suffix hashes (core/wire/replication/replicate_objects.py), change tokens
(core/wire/replication/change_tokens.py), partition summaries (core/wire/replication/summaries.py), backfill
(core/wire/consistency/backfill.py), the survey of fragments (core/wire/replication/fragments.py) and damage markers
(core/wire/replication/losses.py).
"""

from collections.abc import Callable, Sequence
from functools import partial

from objstore.core.errors import PowerMismatch
from objstore.core.wire.consistency import backfill
from objstore.core.wire.part_power import stated_power
from objstore.core.wire.replication import change_tokens, losses, replicate_objects, summaries
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.object.handlers.fragment_survey import is_survey, respond_to_survey
from objstore.replication import in_sync_cache
from objstore.replication.losses.local import LocalLosses
from objstore.replication.objects.digest_exchange import summarise
from objstore.replication.objects.packed_digests import summarise_packed
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.storage.address import is_partition


class ReplicateHandler:
    def __init__(self, context: ObjectContext, bring: Handler) -> None:
        """Creates the handler. `bring` handles backfill requests."""
        self._context = context
        self._backfill = bring

    def __call__(self, request: Request) -> Response:
        """Raises PowerMismatch unless the drive has the partition power that the request states, from start to end."""
        if (power := stated_power(request.header)) is None:
            return self._respond(request)
        device, policy_index = request.backend_path(2, 3).device, self._context.policy_index(request)
        self._require_power(device, policy_index, power)
        response = self._respond(request)
        self._require_power(device, policy_index, power)
        return response

    def _require_power(self, device: str, policy_index: int, power: int) -> None:
        found = self._context.threads.read(device, self._context.engines[policy_index].placement, device, policy_index)
        if found is not None and found.power != power:
            raise PowerMismatch(device, found.power, power)

    def _respond(self, request: Request) -> Response:
        if backfill.is_request(request.header):
            return self._backfill(request)
        if is_survey(request.header):
            return respond_to_survey(self._context, request)
        path = request.backend_path(2, 3)
        policy_index = self._context.policy_index(request)
        engine, threads = self._context.engines[policy_index], self._context.threads
        if request.header("content-type") == losses.CONTENT_TYPE:
            query = losses.LossQuery.decode(request.body.read(losses.QUERY_BYTES_MAX))
            markers, votes = self._context.markers(path.device, policy_index), self._context.votes[policy_index]
            threads.read(path.device, engine.placement, path.device, policy_index)  # It raises without the drive.
            local = LocalLosses(engine, markers, path.device, policy_index, query.power)
            report = threads.read(path.device, local.report, query, votes)
            return Response(HTTPStatus.OK, {"content-type": losses.CONTENT_TYPE}, report.encode())
        if change_tokens.is_request(request.header):
            return in_sync_cache.respond(request, partial(self._stamps, path.device, policy_index))
        if summaries.is_request(request.header) or summaries.is_packed_request(request.header):
            return self._summaries(request, path.device, policy_index)
        if path.account is not None:
            suffixes = replicate_objects.suffixes_in(path.account)
            self._write(path.device, partial(engine.invalidate, path.device, policy_index, path.partition, suffixes))
            return Response(HTTPStatus.OK, {})
        headers = {"content-type": "application/json"}
        if change_tokens.is_token_requested(request.header) and is_partition(path.partition):
            # Read the token first, so that the next token check reveals any change made during this request.
            (stamp,) = self._stamps(path.device, policy_index, (int(path.partition),))
            headers[change_tokens.CHANGE_TOKEN] = stamp.hex()
        found = threads.read(
            path.device, partial(engine.hashes, relist=True), path.device, policy_index, path.partition
        )
        if not found and is_partition(path.partition) and policy_index not in self._context.schemes:
            # The caller will push what is missing, and rsync does not create the partition's parent directories.
            # Fragments never travel by rsync.
            self._write(path.device, engine.partition(path.device, policy_index, path.partition).prepare_for_rsync)
        return Response(HTTPStatus.OK, headers, replicate_objects.encode(found))

    def _write(self, device: str, write: Callable[[], object]) -> None:
        """Raises DeviceUnavailable as soon as the drive is out of service, even if the write has started."""
        threads = self._context.threads
        unless_stalled(partial(threads.run, device, write), partial(threads.check, device))

    def _summaries(self, request: Request, device: str, policy_index: int) -> Response:
        context, is_packed = self._context, summaries.is_packed_request(request.header)
        bytes_max = summaries.PACKED_REQUEST_BYTES if is_packed else summaries.REQUEST_BYTES
        requested = summaries.parse_request(request.body.read(bytes_max + 1), bytes_max)
        arguments = context.engines[policy_index], context.clock, device, policy_index, requested
        found = context.threads.read(device, summarise_packed if is_packed else summarise, *arguments)
        headers = {"content-type": summaries.PACKED_CONTENT_TYPE if is_packed else summaries.CONTENT_TYPE}
        return Response(HTTPStatus.OK, headers, summaries.encode_response(found.values()))

    def _stamps(self, device: str, policy_index: int, partitions: Sequence[int]) -> list[bytes]:
        engine, now_s = self._context.engines[policy_index], self._context.clock.now().seconds
        return self._context.threads.read(device, engine.change_tokens, device, policy_index, partitions, now_s)
