"""The operations that manage the snapshots of a bucket. They extend S3, and doc/formats/objects.md describes them."""

from collections.abc import Callable

from objstore.core.errors import BadRequest
from objstore.core.snapshots import SCHEDULE_FIELDS, SnapshotSchedule, alias_of, catalog_of, check_snapshot_name
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.object_layer.service import ObjectService, responding
from objstore.proxy.object_layer.snapshots.catalog import BucketSnapshots
from objstore.proxy.s3.access.settings import authorized_info
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument, not_implemented
from objstore.proxy.s3.protocol.times import document_time
from objstore.proxy.s3.setting_conditions import check_unchanged


def list_snapshots(call: S3Call) -> Response:
    catalog = catalog_of(authorized_info(call).sysmeta)
    content: list[tuple[str, Content]] = [
        (
            "Snapshot",
            [
                ("Name", each.name),
                ("Bucket", alias_of(call.bucket, each.name)),
                ("CreationDate", document_time(Timestamp(each.created_s * TICKS_PER_SECOND).isoformat)),
                ("IsScheduled", each.is_scheduled),
                ("IsReady", each.is_ready),
            ],
        )
        for each in catalog.snapshots
    ]
    if catalog.schedule is not None:
        content.append(("Schedule", list(zip(SCHEDULE_FIELDS.values(), catalog.schedule, strict=True))))
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document("ListSnapshotsResult", content))


def create(call: S3Call) -> Response:
    name = _name(call)
    _change(call, lambda snapshots: snapshots.create(name))
    return Response(HTTPStatus.OK, {"location": f"/{alias_of(call.bucket, name)}"})


def delete(call: S3Call) -> Response:
    name = _name(call)
    _change(call, lambda snapshots: snapshots.delete(name))
    return Response(HTTPStatus.NO_CONTENT)


def put_schedule(call: S3Call) -> Response:
    texts = {name: call.query.get(name) or "0" for name in SCHEDULE_FIELDS}
    for name, text in texts.items():
        if not (text.isascii() and text.isdigit() and len(text) < 16):
            raise invalid_argument(name, text, f"{name} must be a non-negative integer.")
    schedule = SnapshotSchedule(*map(int, texts.values()))
    try:
        schedule.check()
    except BadRequest as error:
        raise S3Error("InvalidArgument", error.reason) from None
    _change(call, lambda snapshots: snapshots.set_schedule(schedule))
    return Response(HTTPStatus.OK)


def delete_schedule(call: S3Call) -> Response:
    _change(call, lambda snapshots: snapshots.set_schedule(None))
    return Response(HTTPStatus.NO_CONTENT)


def in_object_layer[T](
    call: S3Call,
    account: str,
    bucket: str,
    function: Callable[[ObjectStore, ObjectRequest], T],
    method: str = "HEAD",
    *,
    is_authorized: bool = True,
) -> T:
    """Returns the result of a function that the object layer runs with the system's permissions. Raises S3Error.

    is_authorized: If False, the function's request has the client's permissions, and the function must check them.
    """
    results: list[T] = []

    def operation(store: ObjectStore, request: ObjectRequest) -> SubResponse:
        results.append(function(store, request))
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    def execute(objects: ObjectService, request: ObjectRequest) -> SubResponse:
        return responding(operation, objects.store, request)

    facts = {keys.OBJECT_CALL: execute}
    response = call.subrequest(method, account=account, bucket=bucket, is_authorized=is_authorized, facts=facts)
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    if not results:
        raise not_implemented("snapshots without the filter versioned_writes")
    return results[0]


def _change(call: S3Call, change: Callable[[BucketSnapshots], object]) -> None:
    authorized_info(call)
    check_unchanged(call)
    in_object_layer(
        call,
        call.account,
        call.bucket,
        lambda store, request: change(BucketSnapshots(BoundStore.of(store, request), request.path)),
        "POST",  # The filter read_only refuses it.
    )


def _name(call: S3Call) -> str:
    name = call.query.get("name", "")
    try:
        check_snapshot_name(name)
    except BadRequest as error:
        raise invalid_argument("name", name, error.reason) from None
    return name


OPERATIONS = {
    ("GET", "bucket", "snapshots"): list_snapshots,
    ("PUT", "bucket", "snapshots"): create,
    ("DELETE", "bucket", "snapshots"): delete,
    ("PUT", "bucket", "snapshot-schedule"): put_schedule,
    ("DELETE", "bucket", "snapshot-schedule"): delete_schedule,
}
