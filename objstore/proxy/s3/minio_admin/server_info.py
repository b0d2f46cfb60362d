"""The routes `info` and `tier`.

The first has the usage of the caller's account, and for a cluster administrator the nodes and their drives.
"""

from collections import defaultdict
from collections.abc import Sequence

from objstore import __version__
from objstore.http.wsgi.environ import INFO, InfoService
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.readiness import READINESS, DriveState, Readiness, ReadinessQuestion
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.data_usage import BucketTotals, totals_by_bucket
from objstore.proxy.s3.minio_admin.messages import json_response
from objstore.proxy.s3.protocol.errors import S3Error


def _server(endpoint: str, drives: Sequence[DriveState], is_online: bool) -> dict[str, object]:
    state = "online" if is_online else "offline"
    shown = [
        {"endpoint": f"{endpoint}/{each.name}", "path": each.name, "state": "ok" if each.is_writable else "offline"}
        | {"availspace": each.free_bytes}
        for each in drives
    ]
    version = f"objstore {__version__}"
    return {"state": state, "endpoint": endpoint, "version": version, "network": {endpoint: state}, "drives": shown}


def _backend(readiness: Readiness, drives: Sequence[DriveState]) -> dict[str, object]:
    """`mc` shows drives only for the type Erasure. Its parity is the number of drives that may still be lost."""
    online = sum(each.is_writable for each in drives)
    tolerated = [each["data"] for each in readiness.tolerated_failures().values()] if drives else []
    kind = {"backendType": "Erasure", "standardSCParity": max(0, min(tolerated))} if tolerated else {}
    return {**kind, "onlineDisks": online, "offlineDisks": len(drives) - online}


def _usage(call: AdminCall) -> dict[str, object]:
    """Returns the counts of the caller's account. They carry an error if they are unknown, as during an outage."""
    try:
        buckets, error = totals_by_bucket(call), {}
    except S3Error:
        buckets, error = {}, {"error": "The servers of the account or of one of its buckets are unavailable."}
    total = BucketTotals.sum_of(buckets.values())
    return {
        "buckets": {"count": len(buckets), **error},
        "objects": {"count": total.object_count, **error},
        "versions": {"count": total.version_count, **error},
        "usage": {"size": total.size_bytes, **error},
    }


def _target_arns(call: AdminCall) -> list[str]:
    """Returns the ARNs that the caller's buckets can use, in MinIO's form. There are none while they cannot be read."""
    queues: EventService = call.environ[EVENTS]
    try:
        targets = queues.registry(call.environ).targets.values()
    except EventQueueError:
        return []
    return [f"arn:minio:sqs::{each.name}:{each.kind}" for each in targets if each.serves(call.caller.account)]


def _info(call: AdminCall) -> Response:
    readiness: Readiness = call.environ[READINESS]
    drives = readiness.drives() if call.is_cluster_administrator else []
    by_server = defaultdict(list)
    for drive in drives:
        by_server[drive.server].append(drive)
    servers = [_server(name, own, any(each.is_readable for each in own)) for name, own in sorted(by_server.items())]
    return json_response(
        {
            "mode": "online" if readiness.is_ready(ReadinessQuestion.WRITE) else "offline",
            "region": call.settings.location,
            "sqsARN": _target_arns(call),
            **_usage(call),
            "backend": _backend(readiness, drives),
            "servers": servers or [_server(call.environ.get("HTTP_HOST", ""), (), True)],
        }
    )


def _tiers(call: AdminCall) -> Response:
    """Lists the storage classes that have a policy. `mc` knows only remote tiers, so a policy appears as a bucket."""
    infos: InfoService = call.environ[INFO]
    endpoint = f"{call.environ['wsgi.url_scheme']}://{call.environ.get('HTTP_HOST', '')}"
    return json_response(
        [
            {"Version": "v1", "Type": "minio", "Name": name, "MinIO": {"Endpoint": endpoint, "Bucket": policy.name}}
            for name, policy in sorted(infos.storage_classes().items())
        ]
    )


ROUTES = {("GET", "info"): AdminRoute("admin:ServerInfo", _info), ("GET", "tier"): AdminRoute("admin:ListTier", _tiers)}
