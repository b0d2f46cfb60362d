"""The routes of `mc admin config` for notify_webhook, and `mc admin service restart`, which follows them in scripts.

    notify_webhook[:ID] KEY=VALUE …        one line of a request or a response

A webhook is an event target in MinIO's format whose name is the ID. A disabled one is a removed target that keeps its
address. Only cluster administrators may use these routes, because a target makes the nodes connect to any address.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from objstore.cluster.event_targets.addresses import TargetAddress, seal, unseal
from objstore.cluster.event_targets.target_changes import store_target
from objstore.core.events.targets import DROP, MINIO_BACKLOG_LIMIT, EventTarget, is_target_name
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.messages import AdminRefused, denied, json_response, not_implemented
from objstore.runtime.clock import SystemClock

_SUBSYSTEM, _DEFAULT_ID = "notify_webhook", "_"
_KEYS = ("enable", "endpoint", "auth_token", "queue_limit", "queue_dir", "client_cert", "client_key", "comment")
_KEY = "|".join(_KEYS)
_PAIR = re.compile(rf"""({_KEY})=("[^"]*"|'[^']*'|.*?)(?: (?=(?:{_KEY})=)|$)""")
"""mc joins its arguments with spaces, so a value without quotation marks ends only before the next key."""
_TRUTH = dict.fromkeys(("on", "true", "enabled", "1", ""), True) | dict.fromkeys(
    ("off", "false", "disabled", "0"), False
)
_LINES_MAX, _LINE_CHARACTERS_MAX = 100, 8192


def _set(call: AdminCall) -> Response:
    """Changes the keys that each line names, and keeps the others. All lines are checked before any is stored."""
    with _administering(call) as (queues, targets):
        changed = {}
        for name, rest in _lines(call):
            targets[name] = changed[name] = _changed(queues, name, _replaceable(targets, name), _values(rest))
        for target in changed.values():
            store_target(queues, call.environ, target, SystemClock())
    return Response(HTTPStatus.OK, {"x-minio-config-applied": "true"})


def _get(call: AdminCall) -> Response:
    """Lists the webhooks without their tokens."""
    with _administering(call) as (queues, targets):
        key = call.parameter("key")
        name, webhooks = _name_in(key), {name: each for name, each in targets.items() if _is_webhook(each)}
        if ":" in key and name != _DEFAULT_ID and name not in webhooks:
            raise _no_webhook(name)
        names = [name] if ":" in key else [_DEFAULT_ID, *sorted(webhooks.keys() - {_DEFAULT_ID})]
        return call.encrypted("".join(_line(queues, each, webhooks.get(each)) for each in names).encode())


def _reset(call: AdminCall) -> Response:
    with _administering(call) as (queues, targets):
        lines = _lines(call)
        for name, rest in lines:
            if rest:
                raise not_implemented("This store resets only a whole webhook. Change a key with: mc admin config set")
            if _replaceable(targets, name) is None and name != _DEFAULT_ID:
                raise _no_webhook(name)
        for name, _ in lines:
            store_target(queues, call.environ, EventTarget(name, "webhook", is_removed=True), SystemClock())
    return Response(HTTPStatus.OK, {"x-minio-config-applied": "true"})


def _restart(call: AdminCall) -> Response:
    """Confirms a restart without stopping a process. Everything that this API has changed is already in effect."""
    if call.parameter("action") != "restart":
        raise not_implemented("This store accepts only a restart. Use: objstore node, objstore down or objstore up")
    results = [{"host": call.environ.get("HTTP_HOST", "")}]
    return json_response({"action": "restart", "dryRun": call.parameter("dry-run", "") == "true", "results": results})


@contextmanager
def _administering(call: AdminCall) -> Iterator[tuple[EventService, dict[str, EventTarget]]]:
    """Yields the service, and all targets by name."""
    if not call.is_cluster_administrator:
        raise denied("The targets of events belong to the whole cluster. Use the keys of the cluster's owner.")
    queues: EventService = call.environ[EVENTS]
    try:
        yield queues, dict(queues.registry(call.environ).targets)
    except EventQueueError as error:
        raise AdminRefused("ServiceUnavailable", str(error), HTTPStatus.SERVICE_UNAVAILABLE) from None


# Requests


def _lines(call: AdminCall) -> list[tuple[str, str]]:
    """Returns the target's name and the rest of each line of the body, and notes the names for the request's record."""
    lines = [line.strip() for line in call.decrypted_body().decode(errors="replace").split("\n")]
    lines = [line for line in lines if line and not line.startswith("#")]
    if not 0 < len(lines) <= _LINES_MAX or not all(len(line) <= _LINE_CHARACTERS_MAX for line in lines):
        raise _bad_config(
            f"The request must have 1 to {_LINES_MAX} lines of at most {_LINE_CHARACTERS_MAX} characters."
        )
    found = [(_name_in(key), rest.strip()) for key, _, rest in (line.partition(" ") for line in lines)]
    notes_of(call.environ).detail = " ".join(f"target={name}" for name, _ in found)
    return found


def _name_in(key: str) -> str:
    subsystem, _, name = key.partition(":")
    if subsystem != _SUBSYSTEM:
        advice = "objstore events add" if subsystem.startswith("notify_") else "objstore config set or get"
        raise not_implemented(f"This store serves only {_SUBSYSTEM}, and not {subsystem[:64]!r}. Use: {advice}")
    if name and not is_target_name(name):
        raise _bad_config("The ID of a webhook must have at most 64 letters, digits, _ and -.")
    return name or _DEFAULT_ID


def _values(text: str) -> dict[str, str]:
    values: dict[str, str] = {}
    position = 0
    while position < len(text) or not values:
        pair = _PAIR.match(text, position)
        if pair is None:
            raise _bad_config(f"Expected KEY=VALUE with one of these keys: {', '.join(_KEYS)}.")
        values[pair[1]], position = pair[2].strip().strip("\"'"), pair.end()
    return values


# Targets


def _is_webhook(target: EventTarget) -> bool:
    return target.has_minio_format and bool(target.sealed)


def _replaceable(targets: dict[str, EventTarget], name: str) -> EventTarget | None:
    """Returns the webhook of this name, or None. The receivers of other targets expect another format."""
    target = targets.get(name)
    if target is None or _is_webhook(target):
        return target
    if not target.is_removed:
        raise _bad_config(f"The target {name} is not a webhook in MinIO's format. Change it with: objstore events")
    return None


def _changed(queues: EventService, name: str, known: EventTarget | None, values: dict[str, str]) -> EventTarget:
    """Returns a webhook with these values. A backlog is always on the drives, so queue_dir has no effect."""
    if values.get("client_cert") or values.get("client_key"):
        raise not_implemented("A webhook of this store has no client certificate.")
    is_enabled, limit = _TRUTH.get(values.get("enable", "").lower()), values.get("queue_limit") or "0"
    if is_enabled is None or not re.fullmatch("[0-9]{1,12}", limit):
        raise _bad_config("enable must be on or off, and queue_limit a number of events.")
    before = _address(queues, known)
    address = TargetAddress(values.get("endpoint", before.url), values.get("auth_token", before.secret))
    try:
        if is_enabled or address.url:
            address.check_webhook()
    except ValueError as error:
        raise _bad_config(f"endpoint: {error}".replace("--secret-file", "auth_token")) from None
    # MinIO never refuses a write because of a target that is down.
    target = known or EventTarget(name, "webhook", "", MINIO_BACKLOG_LIMIT, DROP, has_minio_format=True)
    if "queue_limit" in values:
        target = replace(target, backlog_limit=int(limit) or MINIO_BACKLOG_LIMIT)
    return replace(target, sealed=seal(name, address, queues.secrets), is_removed=not is_enabled)


def _address(queues: EventService, target: EventTarget | None) -> TargetAddress:
    try:
        return TargetAddress("") if target is None else unseal(target, queues.secrets)
    except ValueError as error:
        raise _bad_config(f"{error}, after mc admin config reset.") from None


def _line(queues: EventService, name: str, target: EventTarget | None) -> str:
    key = _SUBSYSTEM if name == _DEFAULT_ID else f"{_SUBSYSTEM}:{name}"
    state = " enable=off" if target is None or target.is_removed else ""
    limit = 0 if target is None or target.backlog_limit == MINIO_BACKLOG_LIMIT else target.backlog_limit
    address = _address(queues, target)
    own = f"endpoint={address.url}{'' if address.secret else ' auth_token='} queue_limit={limit}"
    return f"{key}{state} {own} queue_dir= client_cert= client_key= \n"


def _bad_config(why: str) -> AdminRefused:
    return AdminRefused("XMinioConfigError", why)


def _no_webhook(name: str) -> AdminRefused:
    return _bad_config(f"There is no target {name} for the subsystem {_SUBSYSTEM}.")


_UPDATE = "admin:ConfigUpdate"
ROUTES = {
    ("PUT", "set-config-kv"): AdminRoute(_UPDATE, _set),
    ("GET", "get-config-kv"): AdminRoute(_UPDATE, _get),
    ("DELETE", "del-config-kv"): AdminRoute(_UPDATE, _reset),
    ("POST", "service"): AdminRoute("admin:ServiceRestart", _restart),
}
