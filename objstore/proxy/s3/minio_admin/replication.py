"""The routes with which `mc replicate` defines and lists a bucket's targets, and reads its failures.

A target of this API connects one bucket with one remote bucket, with the caller's credentials for the latter. Only a
cluster administrator may name any address. Other callers need a target of the operator's with the same address.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

from objstore.client.copying.destinations import (
    DestinationRefused,
    approves,
    check_destination,
    checked_target,
    put_target,
    recognized,
    within,
)
from objstore.core.bucket_replication.rules import Destination, own_replication
from objstore.core.bucket_replication.targets import S3, ReplicationTarget
from objstore.core.info import ContainerInfo
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS, ReplicationTargetService
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.messages import (
    AdminFields,
    AdminRefused,
    denied,
    invalid,
    json_response,
    not_implemented,
)
from objstore.proxy.s3.operations.replication import all_targets, unavailable_as_503
from objstore.proxy.s3.operations.replication_status import statuses_of
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.replication_document import destination_in
from objstore.proxy.s3.protocol.target import is_bucket_name
from objstore.proxy.s3.replication_rights import ExportRights

_BYTES_PER_S_MAX = 1 << 53


def _bucket(call: AdminCall) -> tuple[str, ContainerInfo]:
    """Authorizes the call, and returns the bucket that it names in the caller's account."""
    bucket = call.parameter("bucket")
    call.authorize(bucket=bucket)
    if is_bucket_name(bucket):
        info: ContainerInfo = call.environ[INFO].container(call.environ, call.caller.account, bucket, fresh=True)
        if info.exists:
            return bucket, info
        if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise S3Error("ServiceUnavailable")
    raise AdminRefused("NoSuchBucket", "The caller's account has no bucket of this name.", HTTPStatus.NOT_FOUND)


@contextmanager
def _changing(call: AdminCall) -> Iterator[ReplicationTargetService]:
    try:
        with unavailable_as_503():
            yield call.environ[REPLICATION_TARGETS]
    except DestinationRefused as error:
        raise invalid(str(error)) from None


def _set(call: AdminCall) -> Response:
    (bucket, info), fields = _bucket(call), call.encrypted_fields()
    with _changing(call) as service:
        targets, target = service.all(), checked_target(_requested(call, bucket, fields))
        known = targets.get(target.name)
        if known is not None and not known.is_offered_to(call.caller.account, bucket):
            raise denied("The cluster's operator has withdrawn this target from the bucket.")
        if call.parameter("update", "") == "true":
            if known is None or fields.text("arn") != Destination(known.name, known.bucket).arn:
                raise invalid("Only the credentials and the limit of a target that mc has added can be changed.")
        elif known is not None:
            target = replace(target, bytes_per_s=target.bytes_per_s or known.bytes_per_s)
        own = next((each for each in targets.values() if approves(each, target)), None)
        if own is not None:
            target = within(own, target)
        elif not call.is_cluster_administrator:
            command = f"objstore replicate target add NAME {target.endpoint} --allow {call.caller.account}"
            raise denied(f"The cluster's operator has not approved this address. The command for that is: {command}")
        if known is None or known.access_key != target.access_key:
            # With other credentials, the name of the remote bucket can stand for another account's bucket.
            using = [rule for rule in own_replication(info.sysmeta).rules if rule.target == target.name]
            rights = ExportRights.of_request(call.app, call.environ, call.caller.account, bucket, info)
            rights.require_all(using, "A change of the target's access key")
        target = recognized(target)
        check_destination(target, target.bucket, info)
        service.change(lambda stored: put_target(stored, target))
    return json_response(Destination(target.name, target.bucket).arn)


def _requested(call: AdminCall, bucket: str, fields: AdminFields) -> ReplicationTarget:
    """Parses a target. The fields that MinIO reports, and that mc sends back in an update, are ignored."""
    credentials = AdminFields(json.dumps(fields.get("credentials", dict, {})).encode())
    if fields.get("replicationSync", bool, False):
        raise not_implemented("This store replicates asynchronously. Leave out --sync.")
    if fields.text("type") != "replication" or fields.text("path") == "off" or credentials.text("sessionToken"):
        raise not_implemented("A target must have the type replication, path-style requests, and a permanent key.")
    limit = fields.get("bandwidthlimit", int, 0)
    if not (0 <= limit < _BYTES_PER_S_MAX and fields.text("targetbucket")):
        raise invalid("A target needs a bucket, and its bandwidth limit must not be negative.")
    return ReplicationTarget(
        "",
        S3,
        f"{'https' if fields.get('secure', bool, False) else 'http'}://{fields.text('endpoint')}",
        credentials.text("accessKey"),
        credentials.text("secretKey"),
        fields.text("region"),
        bytes_per_s=limit,
        accounts=(call.caller.account,),
        source_bucket=bucket,
        bucket=fields.text("targetbucket"),
    )


def _list(call: AdminCall) -> Response:
    """Lists the destinations of the bucket's rules, and the bucket's own targets."""
    (bucket, info), account = _bucket(call), call.caller.account
    targets = {name: each for name, each in all_targets(call.environ).items() if each.is_offered_to(account, bucket)}
    rules = own_replication(info.sysmeta)
    own = [Destination(name, each.bucket) for name, each in targets.items() if each.bucket]
    arns = {each.arn: each for each in own} | {
        rule.arn or rule.destination.arn: rule.destination for rule in rules.rules
    }
    statuses = statuses_of(call.environ, account, bucket, rules) if rules.rules else []
    online = {each.destination for each in statuses if not each.error}
    shown = [
        {"arn": arn, "sourcebucket": bucket, "targetbucket": each.bucket, "isOnline": each in online}
        | _address(call, targets[each.target])
        for arn, each in arns.items()
        if each.target in targets
    ]
    return json_response(shown)


def _address(call: AdminCall, target: ReplicationTarget) -> dict[str, Any]:
    """Describes a target. The address and the key of an operator's target are replaced by its name."""
    url, is_visible = urlsplit(target.endpoint), call.is_cluster_administrator or bool(target.approved_by)
    return {
        "endpoint": url.netloc if is_visible else target.name,
        "credentials": {"accessKey": target.access_key if is_visible else ""},
        "secure": url.scheme == "https",
        "region": target.region,
        "bandwidthlimit": target.bytes_per_s,
        **{"path": "auto", "api": "s3v4", "type": "replication", "disableProxy": True},
    }


def _remove(call: AdminCall) -> Response:
    """Removes one of the bucket's own targets. mc also calls this for the operator's targets, which stay."""
    (bucket, info), named = _bucket(call), destination_in(call.parameter("arn"))
    if named is None:
        raise AdminRefused("XMinioAdminRemoteArnInvalid", "The ARN does not name a destination.")

    def remove(targets: dict[str, ReplicationTarget]) -> None:
        target = targets.get(named.target)
        if target is not None and target.source_bucket and target.is_offered_to(call.caller.account, bucket):
            is_used = any(each.target == target.name for each in own_replication(info.sysmeta).destinations)
            if not is_used and (target.approved_by or call.is_cluster_administrator):
                del targets[target.name]

    with _changing(call) as service:
        service.change(remove)
    return Response(HTTPStatus.NO_CONTENT)


def _failures(call: AdminCall) -> Response:
    """Lists the failed changes for `mc replicate backlog`, as one JSON object in each line."""
    bucket, info = _bucket(call)
    statuses = statuses_of(call.environ, call.caller.account, bucket, own_replication(info.sysmeta))
    failed = dict.fromkeys((each.key, each.version_id) for status in statuses for each in status.failures)
    rows = [{"nodeName": "cluster", "bucket": bucket, "object": key, "versionId": version} for key, version in failed]
    lines = "".join(f"{json.dumps(row)}\n" for row in rows)
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, lines.encode())


ROUTES = {
    ("PUT", "set-remote-target"): AdminRoute("admin:SetBucketTarget", _set, authorizes=True),
    ("GET", "list-remote-targets"): AdminRoute("admin:GetBucketTarget", _list, authorizes=True),
    ("DELETE", "remove-remote-target"): AdminRoute("admin:SetBucketTarget", _remove, authorizes=True),
    ("GET", "replication/mrf"): AdminRoute("admin:ReplicationDiff", _failures, authorizes=True),
}
