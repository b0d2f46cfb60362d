"""SHARD, with which the container-sharder creates, fills and retires shards (core/wire/sharding.py)."""

from dataclasses import dataclass
from typing import Any

from objstore.container.handlers import seals
from objstore.container.handlers.rows import json_list
from objstore.container.service import ContainerService
from objstore.container.shard_copy import ShardCopier
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.errors import BadRequest
from objstore.core.names import BackendPath
from objstore.core.timestamp import MAX_TICKS, Timestamp
from objstore.core.wire import sharding
from objstore.core.wire.replication.replicate_database import row_id, text
from objstore.core.wire.shard_range import ShardRange, may_hold_rows, shard_range_of
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.core.wire.sharding import CopyReceipt
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response, plain
from objstore.storage.db.container import shard_files
from objstore.storage.db.container.broker import ContainerBroker, new_replica_id
from objstore.storage.db.container.survey import survey


@dataclass(frozen=True, slots=True)
class ShardingHandler:
    service: ContainerService
    upkeep: ShardUpkeep
    copier: ShardCopier

    def __call__(self, request: Request) -> Response:
        path = request.backend_path(4, 4)
        broker = self.service.broker(path)
        match json_list(request):
            case ["publish", str(generation), list(items)]:
                return self._publish(path, broker, Timestamp.parse(generation), [shard_range_of(i) for i in items])
            case ["create", item, int(policy_index), str(root)]:
                return self._create(path, broker, shard_range_of(item), policy_index, text(root))
            case ["survey", int(step)] if row_id(step) > 0:
                return _ok(survey(broker.database, step))
            case ["copy", list(items), int() | None as own_id, *again] if items and len(again) <= 1:
                root = broker.root()
                ranges = _checked(sorted(map(shard_range_of, items), key=lambda each: each.order), root)
                if any(each.name in (root, _name(path)) for each in ranges):
                    raise BadRequest("A destination must be a new shard")
                return _ok(self.copier.poll(broker, ranges, own_id, *map(row_id, again)))
            case ["confirm"]:
                return self._confirm(path, broker)
            case ["seals"]:
                return seals.report(broker)
            case ["fence" | "seal" as operation, str(replica_id), int(number), bool(is_new)]:
                seal = number if operation == "seal" else 0
                return seals.advance(broker, replica_id, _seal(number), seal, is_new=is_new)
            case ["close", str(generation)]:
                return seals.close(broker, Timestamp.parse(generation))
        raise BadRequest(f"Invalid {sharding.SHARD}: expected a known operation and its arguments")

    def _publish(
        self, path: BackendPath, broker: ContainerBroker, generation: Timestamp, ranges: list[ShardRange]
    ) -> Response:
        root, name = broker.root(), _name(path)
        own = next((each for each in _checked(ranges, root) if each.name == name), None)
        if own is None or not generation.is_set() or (name != root and (len(ranges) > 1 or not own.deleted)):
            raise BadRequest("Expected a generation with the container's own range, which in a shard must be deleted")
        ShardRoutes.of(root, generation.normal, ranges)
        if not broker.publish(generation, ranges):
            return plain(HTTPStatus.CONFLICT, "Swift's sharder has left other shard ranges in this container")
        self.service.note_change(path, broker)
        return plain(HTTPStatus.NO_CONTENT)

    def _create(
        self, path: BackendPath, broker: ContainerBroker, shard: ShardRange, policy_index: int, root: str
    ) -> Response:
        if shard.name != _name(path) or shard.name == root or root.count("/") != 1:
            raise BadRequest(f"{shard.name!r} is not this shard of {root!r}")
        if self.service.node.policies.by_index(policy_index) is None:
            raise BadRequest(f"Invalid storage policy index {policy_index}")
        _checked([shard], root)
        if not broker.exists:
            self.service.node.check_free_space(path)
            new_id = new_replica_id(broker.database)
            broker.database.create(lambda new: shard_files.initialize_shard(new, shard, root, policy_index, new_id))
            self.service.note_change(path, broker)
        return plain(HTTPStatus.NO_CONTENT)

    def _confirm(self, path: BackendPath, broker: ContainerBroker) -> Response:
        info = broker.info()
        self.upkeep.report_counts(broker, info)  # The root then has the counts before the shard is listed.
        self.service.note_change(path, broker)
        return _ok(CopyReceipt(info.object_count, info.bytes_used))


def _checked(ranges: list[ShardRange], root: str) -> list[ShardRange]:
    for each in ranges:
        if not may_hold_rows(each.name, root) or (each.upper and each.lower >= each.upper):
            raise BadRequest(f"{each.name!r} from {each.lower!r} to {each.upper!r} cannot be a shard of {root!r}")
    return ranges


def _seal(number: int) -> int:
    if not 0 <= number <= MAX_TICKS:
        raise BadRequest(f"{number} is not a seal")
    return number


def _name(path: BackendPath) -> str:
    return f"{path.account}/{path.container}"


def _ok(fields: tuple[Any, ...]) -> Response:
    return Response(HTTPStatus.OK, {"content-type": JSON}, sharding.encode(*fields))
