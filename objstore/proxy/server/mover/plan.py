"""Reports how far a bucket has moved, and decides whether a move may start."""

from collections.abc import Iterator
from dataclasses import dataclass

from objstore.core.bucket_move import MoveInProgress, hidden_containers, move_towards
from objstore.core.policy import Policy
from objstore.core.sizes import describe_size
from objstore.core.stubs import Stub
from objstore.core.wire.probe import DriveSpace
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.moves import StoredRecord
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.mover.space import PolicyDrives, SpaceEstimate, estimate_space
from objstore.proxy.server.moves.records import MoveRecords
from objstore.proxy.server.readiness.survey import DriveSurvey, RingSurvey
from objstore.proxy.server.services import RingLocation

_ANY_NAME = "move-plan"
_DRIVES_NAMED = 3


@dataclass(frozen=True, slots=True)
class BucketState:
    """A bucket, and those of its hidden containers that exist."""

    own: StoredRecord
    hidden: list[StoredRecord]

    @classmethod
    def read(cls, records: MoveRecords, environ: Environ, account: str, bucket: str) -> BucketState:
        """Raises RecordUnavailable."""
        own, *hidden = (
            records.read_with_shards(environ, account, name) for name in (bucket, *hidden_containers(bucket))
        )
        return cls(own, [each for each in hidden if each.info.exists])

    @property
    def containers(self) -> list[StoredRecord]:
        return [self.own, *self.hidden]

    @property
    def destination(self) -> int:
        """The policy that the bucket is in, or is being moved to."""
        info = self.own.info
        return info.policy_index if info.move is None else info.move.target

    def usage(self, *, outside: int | None = None) -> tuple[int, int]:
        """Returns the number of stored objects and their bytes: all, or those that are outside one policy."""
        counts = [each for record in self.containers for index, each in record.usage.items() if index != outside]
        return sum(objects for objects, _ in counts), sum(size for _, size in counts)


@dataclass(frozen=True, slots=True)
class MovePlan:
    """The plan for sending a bucket to a policy. `space` is None if it is already bound there.

    refusals: The reasons why the move cannot start.
    """

    space: SpaceEstimate | None
    refusals: list[str]


def plan_move(
    infos: InfoCache, environ: Environ, account: str, state: BucketState, target: Policy, bucket: str
) -> MovePlan:
    services, info = infos.services, state.own.info
    policies = services.cluster.policies
    try:
        move = move_towards(info.move, info.policy_index, target.index)
    except MoveInProgress as error:
        ends = " or ".join(policy_name(infos, index) for index in error.move.policies)
        return MovePlan(None, [f"the bucket is being moved; it can only be sent to {ends} until that has ended"])
    source = None if move is None else policies.by_index(move.source)
    if source is None:
        return MovePlan(None, [] if move is None else [f"this proxy does not know the storage policy {move.source}"])
    places = {
        each.ring_name: services.object_place(each.index, account, _ANY_NAME, _ANY_NAME) for each in (source, target)
    }
    places["container"] = services.container_place(account, _ANY_NAME)
    survey = DriveSurvey(services.caller, {name: _ring_survey(place) for name, place in places.items()})
    survey.run()
    placements = [_placement(each, survey.rings[each.ring_name]) for each in (source, target)]
    staying_bytes = 0 if info.is_moving or not bucket else _bytes_in_classes(infos, environ, account, bucket)
    space = estimate_space(max(0, state.usage(outside=target.index)[1] - staying_bytes), *placements)
    refusals = [
        f"the drive {each.drive} needs {describe_size(each.needed_bytes)} and has {describe_size(each.free_bytes)} free"
        for each in space.shortages[:_DRIVES_NAMED]
    ]
    if not info.is_moving:  # A running move can be reversed whatever else has happened since it was accepted.
        refusals += _bucket_refusals(state, target, list(places.values()))
        if info.has_kept_keys:
            refusals.append("some of the bucket's keys have the format of an earlier release; run `objstore upgrade`")
        refusals += _quota_refusals(infos, environ, account, state, target)
        refusals += _server_refusals(survey)
    return MovePlan(space, refusals)


def policy_name(infos: InfoCache, index: int) -> str:
    policy = infos.services.cluster.policies.by_index(index)
    return str(index) if policy is None else policy.name


def _bytes_in_classes(infos: InfoCache, environ: Environ, account: str, bucket: str) -> int:
    """Returns the size of the bodies that stay in the policies of their storage classes. Only their stubs move."""
    containers = (
        Stub(policy.index, name, "", 0, "").body((account, container, ""))[:2]
        for name, policy in infos.storage_classes().items()
        for container in (bucket, *hidden_containers(bucket))
    )
    return sum(infos.container(environ, *names, fresh=True).bytes_used for names in containers)


def _ring_survey(place: RingLocation) -> RingSurvey:
    return RingSurvey(place.ring, place.settings.is_strong)


def _placement(policy: Policy, survey: RingSurvey) -> PolicyDrives:
    space = {device_id: DriveSpace.of(headers) for device_id, headers in survey.responses.items()}
    return PolicyDrives(policy, survey.ring, {device_id: each for device_id, each in space.items() if each is not None})


def _bucket_refusals(state: BucketState, target: Policy, places: list[RingLocation]) -> Iterator[str]:
    if target.is_deprecated:
        yield f"the storage policy {target.name} is deprecated"
    if not all(place.settings.is_strong for place in places):
        yield "a move needs strong consistency; set consistency = strong for the cluster and for both storage policies"
    if any(each.info.sharding_state == "sharding" and not each.info.shard_generation for each in state.containers):
        yield "Swift's sharder has begun to shard the bucket; let it finish first"


def _quota_refusals(
    infos: InfoCache, environ: Environ, account: str, state: BucketState, target: Policy
) -> Iterator[str]:
    """Refuses a move after which the account's quota for the target policy would refuse all uploads."""
    info = infos.account(environ, account, fresh=True)
    row_count, size_bytes = state.usage(outside=target.index)
    objects = row_count - (state.own.info.entry_count - state.own.info.object_count)  # Quotas count listed objects.
    for kind, used_key, added in (("bytes", "bytes-used", size_bytes), ("count", "object-count", objects)):
        limit = info.sysmeta.get(f"quota-{kind}-policy-{target.index}", "")
        total = info.policy_usage.get(f"{target.name.lower()}-{used_key}", 0) + added
        if limit.isascii() and limit.isdigit() and total > int(limit):
            header = f"X-Account-Quota-{kind.title()}-Policy-{target.name}"
            yield f"the account would have {total} in {target.name}, and its {header} is {limit}; raise that first"


def _server_refusals(survey: DriveSurvey) -> Iterator[str]:
    """Requires a response from every drive, because a node that cannot take part would return stale objects."""
    silent = {
        f"{device.ip}:{device.port}/{device.device}": None
        for found in survey.rings.values()
        for device in found.drives
        if device.id not in found.readable
    }
    if silent:
        yield f"these drives do not respond: {_some(list(silent))}; start their nodes, or remove the drives"


def _some(names: list[str]) -> str:
    more = len(names) - _DRIVES_NAMED
    return ", ".join(names[:_DRIVES_NAMED]) + (f" and {more} more" if more > 0 else "")
