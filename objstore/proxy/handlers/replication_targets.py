"""The requests with which an operator defines the targets of replication. See doc/formats/console.md.

    GET  /v1/ACCOUNT?replication-targets                 all targets of the cluster, without their secrets
    POST /v1/ACCOUNT?replication-targets=add|set|remove  with the target's fields in a JSON body

An address is a way into the operator's network, so owning an account is not enough.
"""

from __future__ import annotations

import json
import logging
from dataclasses import replace
from typing import Any

from objstore.authz.check import denial
from objstore.cluster.strict_json import BadFields, Fields
from objstore.copying.destinations import (
    DestinationRefused,
    check_destination,
    checked_target,
    put_target,
    remove_target,
)
from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, REMOTE_USER, RESELLER
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS, ReplicationTargetService, TargetsUnavailable
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response, plain
from objstore.proxy.handlers.bucket_summary import MEDIA_TYPE

TARGET_REQUESTS = "replication-targets"
_BODY_BYTES_MAX = 128 << 10
_SHOWN = "name kind endpoint access_key region bytes_per_s accounts source_bucket bucket approved_by".split()
_CHANGEABLE = {"endpoint", "access_key", "secret", "region", "authorities", "bytes_per_s", "accounts"}
_FIELDS = {"add": {"name", "kind", "source_bucket", "bucket", *_CHANGEABLE}, "set": {"name", *_CHANGEABLE}, "remove": {"name"}}
_log = logging.getLogger("objstore.proxy")


def respond_about_targets(request: Request, path: ClientPath) -> Response:
    assert path.account is not None
    if (denied := denial(request)) is not None:
        return denied
    if not request.environ.get(RESELLER):
        return plain(HTTPStatus.FORBIDDEN, "Only an operator of the cluster (a reseller admin) may manage targets.")
    service: ReplicationTargetService = request.environ[REPLICATION_TARGETS]
    action = request.query[TARGET_REQUESTS]
    try:
        if request.method == "GET" and not action:
            targets = list(service.all().values())
        elif request.method == "POST" and action in _FIELDS:
            targets = [_change(request, service, action, _fields(request, action), path.account)]
        else:
            raise BadFields(f"Expected GET, or POST with {TARGET_REQUESTS}=add, set or remove.")
    except (BadFields, DestinationRefused) as error:
        return plain(HTTPStatus.BAD_REQUEST, str(error))
    except TargetsUnavailable as error:
        return plain(HTTPStatus.SERVICE_UNAVAILABLE, str(error))
    shown = [{name: getattr(each, name) for name in _SHOWN} for each in targets]
    return Response(HTTPStatus.OK, {"content-type": MEDIA_TYPE}, json.dumps({"targets": shown}).encode())


def _fields(request: Request, action: str) -> dict[str, Any]:
    """Returns the validated fields of the body. Raises BadFields."""
    fields = Fields.parse(request.environ["wsgi.input"].read(_BODY_BYTES_MAX), "body")
    found = fields.plain()
    for name, value in found.items():
        if name not in _FIELDS[action]:
            raise BadFields(f"body: {name[:64]!r} is not a field of {action}")
        if name == "bytes_per_s":
            fields.number(name)
        elif name == "authorities":
            fields.long_text(name, _BODY_BYTES_MAX)
        elif name != "accounts":
            fields.text(name)
        elif isinstance(value, list) and all(isinstance(each, str) and each.isprintable() for each in value):
            found[name] = tuple(value)
        else:
            raise BadFields("body: accounts: expected a list of names")
    return found


def _change(
    request: Request, service: ReplicationTargetService, action: str, fields: dict[str, Any], account: str
) -> ReplicationTarget:
    """Applies a change, and returns the target. Raises DestinationRefused and TargetsUnavailable."""
    new = None
    if action == "add":
        new = checked_target(replace(ReplicationTarget("", "s3", "", accounts=(account,)), **fields))
        if bool(new.source_bucket) != bool(new.bucket) or bool(new.bucket) == bool(fields.get("name")):
            raise DestinationRefused("A target needs either a name, or source_bucket and bucket.")
        if new.bucket:
            source = request.environ[INFO].container(request.environ, account, new.source_bucket, fresh=True)
            check_destination(new, new.bucket, source)

    def apply(targets: dict[str, ReplicationTarget]) -> ReplicationTarget:
        known = targets.get(new.name if new else fields.get("name", ""))
        if new is not None and known not in (None, new) and not new.bucket:
            raise DestinationRefused(f"The target {new.name} already exists.")
        if new is None and known is None:
            raise DestinationRefused(f"There is no such target. The targets are: {', '.join(targets) or 'none'}.")
        target = new or known
        assert target is not None
        if action == "remove":
            remove_target(targets, target.name)
        else:
            put_target(targets, target := new or checked_target(replace(target, **fields)))
        return target

    target = service.change(apply)
    user = str(request.environ.get(REMOTE_USER, "")).partition(",")[0]
    notes_of(request.environ).detail = f"replication target {action} {target.name} {target.endpoint}"
    _log.info("action=%s target=%s endpoint=%r user=%r: target changed", action, target.name, target.endpoint, user)
    return target
