"""The methods of the proxy's Services that a policy type's reader and writer have replaced.

moved_names.py leads their old names here. Earlier releases had only replicated policies.
"""

from __future__ import annotations

from objstore.peers.exchange import BackendRequest
from objstore.proxy.policy_types.replicated_reader import ReplicaChoice, ReplicatedReader
from objstore.proxy.policy_types.replicated_writer import ReplicatedWriter
from objstore.proxy.services import RingLocation, Services
from objstore.proxy.write.replicated_write import ReplicatedWrite
from objstore.proxy.write.update_targets import RequestPlan
from objstore.proxy.write.upload import StreamedUpload
from objstore.wire.consistency.promise import WriteOrder


def read_object(
    services: Services, place: RingLocation, request: BackendRequest, *, use_replication: bool = False, **options: bool
) -> ReplicaChoice:
    return ReplicatedReader(services, place, use_replication).choose(request, **options)


def write_object(
    services: Services,
    place: RingLocation,
    plan: RequestPlan,
    *,
    order: WriteOrder = WriteOrder.BY_DATE,
    use_replication: bool = False,
    **rules: bool,
) -> ReplicatedWrite:
    return ReplicatedWriter(services, place, use_replication).send(plan, order, **rules)


def delete(
    services: Services,
    place: RingLocation,
    plan: RequestPlan,
    *,
    order: WriteOrder = WriteOrder.BY_DATE,
    use_replication: bool = False,
) -> ReplicatedWrite:
    return ReplicatedWriter(services, place, use_replication).delete(plan, order)


def upload(
    services: Services,
    place: RingLocation,
    plan: RequestPlan,
    boundary: str,
    *,
    needs_footers: bool = False,
    is_strong: bool = False,
    use_replication: bool = False,
) -> StreamedUpload:
    writer = ReplicatedWriter(services, place, use_replication)
    return writer.open(plan, boundary, needs_footers=needs_footers, is_strong=is_strong)
