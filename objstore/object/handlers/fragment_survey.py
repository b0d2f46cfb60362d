"""The handler of the REPLICATE requests with which reconstructors survey this drive (wire/replication/fragments.py)."""

from collections.abc import Mapping

from objstore.core.errors import BadRequest
from objstore.core.part_power import partition_at
from objstore.core.wire.consistency.times import TO, devices_in
from objstore.core.wire.header_values import Header
from objstore.core.wire.part_power import stated_power
from objstore.core.wire.replication import fragments
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.replication.fragments.local import LocalFragments
from objstore.storage.address import is_partition

_SUFFIXES_MAX = 4096


def is_survey(header: Header) -> bool:
    return header("content-type") in (fragments.SUMMARIES, fragments.INVENTORY, fragments.RECORDS)


def respond_to_survey(context: ObjectContext, request: Request) -> Response:
    """Handles a request. Raises BadRequest, UnknownPolicy or DeviceUnavailable."""
    path, kind = request.backend_path(2, 2), request.header("content-type") or ""
    if not is_partition(path.partition):
        raise BadRequest(f"Invalid partition: {path.partition}")
    policy_index, partition = context.policy_index(request), int(path.partition)
    local = LocalFragments(context.engines[policy_index], path.device, policy_index)
    body, read = request.body.read(fragments.REQUEST_BYTES + 1), context.threads.read
    if kind == fragments.SUMMARIES:
        content = _summaries(context, local, fragments.parse_slots(body), request.header)
    elif kind == fragments.INVENTORY:
        content = read(path.device, _inventory, local, partition, fragments.parse_words(body, 3, _SUFFIXES_MAX))
    else:
        hashes = fragments.parse_words(body, 32, fragments.RECORDS_MAX)
        content = read(path.device, _records, local, partition, hashes, stated_power(request.header))
    return Response(HTTPStatus.OK, {"content-type": kind}, content)


def _summaries(context: ObjectContext, local: LocalFragments, indexes: Mapping[int, int], header: Header) -> bytes:
    requester, power = header(TO), stated_power(header)
    devices, established = devices_in(requester), context.placement.established_primary
    if len(devices) != 1:
        raise BadRequest(f"{TO} is {requester!r:.40}; expected the ID of one drive")
    knowing = {each for each in indexes if established(local.policy_index, each, devices[0], power) is not None}

    def in_sync() -> set[int]:
        state = context.votes[local.policy_index].ballot(local.device)
        if state is None:
            return set(indexes)
        return {
            each
            for each in indexes
            if (str(each) in state.partitions if power is None else state.has_partition(each, power))
        }

    def read() -> bytes:
        before, found = in_sync(), local.summaries(indexes, context.clock)
        counted = before & in_sync()
        return fragments.encode_summaries(
            summary._replace(is_in_sync=each in counted, knows_requester=each in knowing)
            for each, summary in found.items()
        )

    return context.threads.read(local.device, read)


def _inventory(local: LocalFragments, partition: int, suffixes: list[str]) -> bytes:
    return fragments.encode_inventory(local.inventory(partition, suffixes))


def _records(local: LocalFragments, partition: int, hashes: list[str], power: int | None) -> bytes:
    placed = {} if power is None else {each: partition_at(each, power) for each in hashes}
    first = (some[0] for some in local.records(partition, hashes, placed).values())
    return b"".join([each.encode() or b"" for each in first if each.method == "PUT"])
