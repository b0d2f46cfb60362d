"""The state of a bucket's replication: x-amz-replication-status, and operations that Amazon S3 lacks.

    GET ?replication-status                  each DestinationStatus, as JSON; it names keys, and so needs s3:ListBucket
    PUT ?replication-verify[&arn=ARN]        starts a comparison that only reports
    PUT ?replication-reset[&arn=ARN]         starts a comparison that copies what is missing
    GET ?replication-reset-status[&arn=ARN]  its progress
    GET ?replication-metrics                 the backlog and the failures

The last three are MinIO's, and have its JSON.
"""

import json
import time
from collections.abc import Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime
from typing import Any

from objstore.core.bucket_replication.rules import BucketChange, ChangeKind, ReplicationRules, own_replication
from objstore.core.bucket_replication.status import DestinationStatus
from objstore.core.encryption import uses_kms
from objstore.core.errors import NotFound
from objstore.core.replicas import FROM_PAIR, REPLICA
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RESELLER, Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.operation import Permission
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.s3.access.settings import authorized_info
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import VERSION_ID, S3Call
from objstore.proxy.s3.operations.replication import all_targets, rules_of, unavailable_as_503
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.errors import S3Error, not_implemented
from objstore.proxy.s3.protocol.times import modified
from objstore.proxy.s3.replication_rights import ExportRights


def status_header(call: S3Call, stored: Mapping[str, str]) -> dict[str, str]:
    """Returns x-amz-replication-status for a version with these response headers, if a rule wants the version."""
    rules = own_replication(call.known_sysmeta)
    if stored.get(REPLICA, FROM_PAIR) != FROM_PAIR or not rules.for_key(call.key):
        return {}
    change = BucketChange(ChangeKind.VERSION, call.key, modified(stored).seconds, tags.load(stored))
    change = change._replace(uses_kms=uses_kms(stored))
    version = stored.get(VERSION_ID, "null"), timestamp_in(stored, CHANGED)
    status = replication_of(call.environ).version_status(call.account, call.bucket, rules, change, *version)
    return {} if status is None else {"x-amz-replication-status": status}


def statuses_of(environ: Environ, account: str, bucket: str, rules: ReplicationRules) -> list[DestinationStatus]:
    """Returns the state of the rules' destinations. Only an operator sees addresses in it. Raises S3Error."""
    with unavailable_as_503():
        found = [
            each for each in replication_of(environ).status(account, bucket) if each.destination in rules.destinations
        ]
    if environ.get(RESELLER) or not any(each.error or each.failures for each in found):
        return found
    targets = all_targets(environ)

    def hidden(status: DestinationStatus) -> DestinationStatus:
        target = targets.get(status.destination.target)
        hide = target.without_address if target else lambda text: text and "the operator has removed the target"
        failures = tuple(each._replace(reason=hide(each.reason)) for each in status.failures)
        return replace(status, error=hide(status.error), failures=failures)

    return [hidden(each) for each in found]


def get_status(call: S3Call) -> Response:
    amend(call.environ, {}, Permission("s3:ListBucket"))
    rules = rules_of(call, authorized_info(call))
    shown = [
        {
            **asdict(each),
            "destination": str(each.destination),
            "arn": each.destination.arn,
            "failures": [failure._asdict() for failure in each.failures],
        }
        for each in statuses_of(call.environ, call.account, call.bucket, rules)
    ]
    return _json({"time_s": time.time(), "destinations": shown})


def start_comparison(call: S3Call) -> Response:
    rules, replication = _selected_rules(call), replication_of(call.environ)
    if call.query.get("older-than", "0s") != "0s":
        raise not_implemented("older-than, because a resync copies only what is missing")
    if not rules.enabled:
        raise S3Error("InvalidRequest", "The rules for the destination are disabled. Enable one first.")
    start = replication.verify if "replication-verify" in call.query else replication.resync
    if "replication-verify" not in call.query:
        # A resync also sends the existing objects and the replicas that the rules leave out.
        ExportRights.of_call(call, call.bucket_info).require_all(rules.enabled, "A resync")
    now, arns = _time(time.time()), {rule.destination: rule.arn or rule.destination.arn for rule in rules.enabled}
    try:
        with unavailable_as_503():
            ids = {arn: start(call.account, call.bucket, destination) for destination, arn in arns.items()}
    except NotFound:
        raise S3Error("OperationAborted", "The rules have changed meanwhile. Try again.") from None
    return _json({"target": [{"arn": arn, "resetid": each, "startTime": now} for arn, each in ids.items()]})


def get_resync(call: S3Call) -> Response:
    shown = []
    for arn, status in _by_arn(call, _selected_rules(call)).items():
        if (repair := status.repair) is not None:
            is_running = repair.ended_s is None or bool(status.copying)
            state = "Ongoing" if is_running else "Failed" if status.failed_count else "Completed"
            fields = {"arn": arn, "resetid": repair.id, "resyncStatus": state, "bucket": call.bucket}
            fields |= {"startTime": _time(repair.started_s), "endTime": _time(repair.ended_s or time.time())}
            counts = {
                "replicationCount": max(0, repair.missing_count - status.failed_count),
                "completedReplicationSize": max(0, repair.missing_bytes - status.failed_bytes),
                "failedReplicationCount": status.failed_count,
                "failedReplicationSize": status.failed_bytes,
            }
            shown.append({**fields, **counts})
    return _json({"target": shown})


def get_metrics(call: S3Call) -> Response:
    rules = _selected_rules(call)
    statuses, targets = _by_arn(call, rules), all_targets(call.environ)
    by_arn = {arn: _metrics([each]) for arn, each in statuses.items()}
    for arn, status in statuses.items():
        if target := targets.get(status.destination.target):
            by_arn[arn]["limitInBits"] = target.bytes_per_s  # Despite its name, MinIO's field has bytes.
    totals = _metrics(list({each.destination: each for each in statuses.values()}.values()))
    uptime_s = max(1, int(time.time() - min(rule.since_s for rule in rules.rules)))
    node = {"nodeName": "cluster", "uptime": uptime_s, "queueStats": totals["queued"]}
    return _json({"uptime": uptime_s, "currStats": {"Stats": by_arn, **totals}, "queueStats": {"nodes": [node]}})


def _metrics(statuses: list[DestinationStatus]) -> dict[str, Any]:
    def total(name: str) -> dict[str, int]:
        return {unit: sum(getattr(each, f"{name}_{unit}") for each in statuses) for unit in ("count", "bytes")}

    sent, pending, failed = total("sent"), total("pending"), total("failed")
    return {
        "replicationCount": sent["count"],
        "completedReplicationSize": sent["bytes"],
        "queued": {"curr": pending},
        "failed": dict.fromkeys(("lastMinute", "lastHour", "totals"), failed),  # These changes are still failing.
    }


def _selected_rules(call: S3Call) -> ReplicationRules:
    """Authorizes the request, and returns the rules for the destination in `arn`, or all. Raises S3Error."""
    rules, arn = rules_of(call, authorized_info(call)), call.query.get("arn")
    selected = [rule for rule in rules.rules if not arn or arn in (rule.arn, rule.destination.arn)]
    if not selected:
        known = ", ".join(each.arn for each in rules.destinations)
        raise S3Error("InvalidArgument", f"No rule has this destination. The destinations are: {known}.")
    return ReplicationRules(selected)


def _by_arn(call: S3Call, rules: ReplicationRules) -> dict[str, DestinationStatus]:
    found = {each.destination: each for each in statuses_of(call.environ, call.account, call.bucket, rules)}
    return {
        rule.arn or rule.destination.arn: found[rule.destination] for rule in rules.rules if rule.destination in found
    }


def _time(at_s: float) -> str:
    return datetime.fromtimestamp(at_s, UTC).isoformat()


def _json(value: object) -> Response:
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, json.dumps(value).encode())


OPERATIONS = {
    ("GET", "bucket", "replication-status"): get_status,
    ("PUT", "bucket", "replication-verify"): start_comparison,
    ("PUT", "bucket", "replication-reset"): start_comparison,
    ("GET", "bucket", "replication-reset-status"): get_resync,
    ("GET", "bucket", "replication-metrics"): get_metrics,
}
