"""The requests with which an operator defines the targets of replication. See doc/formats/console.md.

    GET  /v1/ACCOUNT?replication-targets                 all targets of the cluster, without their secrets
    POST /v1/ACCOUNT?replication-targets=add|set|remove  with the target's fields in a JSON body

An address is a way into the operator's network, so owning an account is not enough.
"""

import json
import logging
from dataclasses import replace
from typing import Any

from objstore.client.copying.destinations import (
    DestinationRefused,
    check_destination,
    checked_target,
    put_target,
    recognized,
    remove_target,
)
from objstore.core.bucket_replication.targets import S3, ReplicationTarget
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import INFO, REMOTE_USER, RESELLER
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS, ReplicationTargetService, TargetsUnavailable
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response, plain
from objstore.proxy.authz.check import denial
from objstore.proxy.server.handlers.bucket_summary import MEDIA_TYPE

TARGET_REQUESTS = "replication-targets"
_BODY_BYTES_MAX = 128 << 10
_SHOWN = "name kind endpoint access_key region bytes_per_s accounts source_bucket bucket options approved_by".split()
_CHANGEABLE = set("name kind endpoint access_key secret region authorities bytes_per_s accounts options".split())
_FIELDS = {"add": {"source_bucket", "bucket", *_CHANGEABLE}, "set": {"if_accounts", *_CHANGEABLE}, "remove": {"name"}}
_OPTIONS = {"plaintext", "project", "project_domain", "user_domain"}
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
            targets = [each for each in service.all().values() if not each.is_site]
        elif request.method == "POST" and action in _FIELDS:
            targets = [_change(request, service, action, _fields(request, action), path.account)]
        else:
            raise DestinationRefused(f"Expected GET, or POST with {TARGET_REQUESTS}=add, set or remove.")
    except DestinationRefused as error:
        return plain(HTTPStatus.BAD_REQUEST, str(error))
    except TargetsUnavailable as error:
        return plain(HTTPStatus.SERVICE_UNAVAILABLE, str(error))
    shown = [{name: getattr(each, name) for name in _SHOWN} for each in targets]
    return Response(HTTPStatus.OK, {"content-type": MEDIA_TYPE}, json.dumps({"targets": shown}).encode())


def _fields(request: Request, action: str) -> dict[str, Any]:
    """Returns the validated fields of the body. Raises DestinationRefused."""
    try:
        fields = dict(json.loads(request.environ["wsgi.input"].read(_BODY_BYTES_MAX)))
    except ValueError, TypeError, RecursionError:
        raise DestinationRefused(f"The body must be a JSON object of at most {_BODY_BYTES_MAX >> 10} KiB.") from None
    for name, value in fields.items():
        if name not in _FIELDS[action] or not _is_valid(name, value):
            raise DestinationRefused(f"The field {str(name)[:64]!r} is not valid for {action}.")
    return fields | ({"accounts": tuple(fields["accounts"])} if "accounts" in fields else {})


def _is_valid(name: str, value: object) -> bool:
    match name, value:
        case "bytes_per_s", int(count):
            return 0 <= count < 1 << 53
        case "accounts" | "if_accounts", list(texts):
            return all(_is_valid("", each) for each in texts)
        case "options", dict(options):
            return options.keys() <= _OPTIONS and all(_is_valid("", each) for each in options.values())
        case _, str(text) if name not in ("bytes_per_s", "accounts", "if_accounts", "options"):
            return text.isprintable() or (name == "authorities" and text.isascii())
    return False


def _change(
    request: Request, service: ReplicationTargetService, action: str, fields: dict[str, Any], account: str
) -> ReplicationTarget:
    """Applies a change, and returns the target. Raises DestinationRefused and TargetsUnavailable."""
    new = _new_target(request, fields, account) if action == "add" else None
    expected = fields.pop("if_accounts", None)

    def add(targets: dict[str, ReplicationTarget]) -> ReplicationTarget:
        assert new is not None
        if targets.get(new.name, new) != new and not new.bucket:
            raise DestinationRefused(f"The target {new.name} already exists. Change it, or remove it first.")
        put_target(targets, new)
        return new

    def edit(targets: dict[str, ReplicationTarget]) -> ReplicationTarget:
        target = targets.get(fields.get("name", ""))
        if target is None or target.is_site:
            raise DestinationRefused(f"There is no such target. The targets are: {', '.join(targets) or 'none'}.")
        if expected is not None and set(target.accounts) not in (set(expected), set(fields.get("accounts", expected))):
            raise DestinationRefused("The target's accounts have changed meanwhile, so nothing was saved. Try again.")
        if action == "remove":
            remove_target(targets, target.name)
        else:
            options = {name: value for name, value in {**target.options, **fields.get("options", {})}.items() if value}
            changed = checked_target(replace(target, **{**fields, "kind": target.kind, "options": options}))
            if changed.endpoint != target.endpoint:
                raise DestinationRefused("The address of a target cannot be changed. Remove it, and add it again.")
            put_target(targets, target := changed)
        return target

    target = service.change(edit if new is None else add)
    user = str(request.environ.get(REMOTE_USER, "")).partition(",")[0]
    notes_of(request.environ).detail = f"replication target {action} {target.name} {target.endpoint}"
    _log.info("action=%s target=%s endpoint=%r user=%r: target changed", action, target.name, target.endpoint, user)
    return target


def _new_target(request: Request, fields: dict[str, Any], account: str) -> ReplicationTarget:
    """Returns a target that has been contacted successfully. Raises DestinationRefused."""
    target = replace(ReplicationTarget("", S3, "", accounts=(account,)), **fields)
    if bool(target.source_bucket) != bool(target.bucket) or bool(target.bucket) == bool(target.name):
        raise DestinationRefused("A target needs either a name, or source_bucket and bucket.")
    options = {name: value for name, value in target.options.items() if value}
    target = recognized(checked_target(replace(target, options=options)))
    if target.bucket:
        source = request.environ[INFO].container(request.environ, account, target.source_bucket, fresh=True)
        check_destination(target, target.bucket, source)
    return target
