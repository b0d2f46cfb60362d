"""The status, failover and failback of `objstore site` and of the console, and the responses to the other site.

Functions block, and raise DomainError, ConfigError or OSError. Their results are JSON values.
"""

import time
from contextlib import closing
from dataclasses import asdict
from typing import Any

from objstore.admin.site.handover import CATCH_UP_S, TIMEOUT_ADVICE, Handover
from objstore.admin.site.objects import SiteObjects
from objstore.admin.site.pairing import answer_invited, invite, join, leave, unpair
from objstore.admin.site.status import describe, lacking_text, moment
from objstore.admin.site.store import SiteError, SiteReport, SiteStore, change_pairing, read_pairing
from objstore.client.site_messages import Message
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.rate_limits import RateLimit
from objstore.runtime.config.site import ACTIVE, CHECK_INTERVAL_S, INVITING, SitePairing
from objstore.runtime.config.site_roles import SiteRole

ACTIONS = {
    "token": ("url", "ca_file", "allow_http"),
    "join": ("token", "url", "ca_file", "allow_http"),
    "failover": ("force", "timeout"),
    "failback": ("timeout",),
    "limit": ("bandwidth",),
    "unpair": (),
}
"""The fields that each action takes. ca_file has the content of the file."""
SWITCH_S, _SWITCH_S_MAX = 120, 3600


def site_status(directory: ClusterDirectory) -> dict[str, Any]:
    pairing = read_pairing(directory)
    if not pairing.is_paired:
        return describe(pairing, SiteReport())
    with closing(SiteStore(directory)) as store:
        return describe(pairing, store.report(pairing)) | {"bandwidth": SiteObjects(store).bandwidth(pairing)}


def act(directory: ClusterDirectory, request: Fields, author: str) -> dict[str, Any]:
    """Runs one of ACTIONS. Returns the status with `warnings`, and with the `token` for that action."""
    action, given = request.text("action"), request.plain()
    if action not in ACTIONS or given.keys() - {"action", *ACTIONS[action]}:
        raise BadFields(f"expected one of the actions {', '.join(ACTIONS)}, with only its own fields")
    result: dict[str, Any] = {"warnings": []}
    if action in ("failover", "failback"):
        timeout_s = request.number("timeout", 1, _SWITCH_S_MAX) if "timeout" in request else None
        is_forced = "force" in request and request.truth("force")
        result["warnings"] = _switch(directory, author, timeout_s, is_back=action == "failback", is_forced=is_forced)
    elif action == "limit":
        if problem := RateLimit(bandwidth=request.number("bandwidth")).problem():
            raise SiteError(problem)
        with closing(SiteStore(directory)) as store:
            SiteObjects(store).limit(_paired(directory), request.number("bandwidth"))
    elif action == "unpair":
        result["warnings"] = unpair(directory, author)
    else:
        url, authorities = request.text("url"), request.long_text("ca_file", 1 << 20) if "ca_file" in request else ""
        allows_http = "allow_http" in request and request.truth("allow_http")
        if action == "token":
            result["token"] = invite(directory, url, authorities, author, allows_http=allows_http)
        else:
            join(directory, request.text("token", 2048), url, authorities, author, allows_http=allows_http)
    return site_status(directory) | result


def _paired(directory: ClusterDirectory) -> SitePairing:
    pairing = read_pairing(directory)
    if not pairing.is_paired:
        raise SiteError("this cluster has no second site; pair one with: objstore site token")
    return pairing


def _switch(
    directory: ClusterDirectory, author: str, timeout_s: float | None, *, is_back: bool, is_forced: bool
) -> list[str]:
    """Makes this site the active one, and returns warnings.

    is_back: This must be the primary site.
    is_forced: Go on although the other site has not confirmed that it has stopped and sent everything.
    """
    pairing = _paired(directory)
    if pairing.role == ACTIVE:
        raise SiteError(f"this site is already active; run the command at the site to switch to, {pairing.other_url}")
    if is_back and not pairing.is_primary:
        raise SiteError(f"a failback returns to the primary site; run it at {pairing.other_url}")
    with closing(SiteStore(directory)) as store:
        try:
            epoch = Handover(store, pairing, author).drained_epoch(timeout_s or CATCH_UP_S, timeout_s or SWITCH_S)
            diverged_s, warnings = None, []
        except SiteError as error:
            received_s = store.report(pairing).received_s
            loss = "objects and settings" if received_s is None else f"changes after {moment(received_s)}"
            loss = f"the other site's {loss} may be missing here until it returns"
            if not is_forced:
                raise SiteError(f"{error}; nothing was switched. With failover --force, {loss}") from None
            epoch, diverged_s = pairing.epoch, min(received_s or 0.0, time.time())
            reason = str(error).removesuffix(f"; {TIMEOUT_ADVICE}")
            warnings = [f"{reason}, so {loss}", "it becomes the standby when it reaches this site; keep clients off it"]
        warnings += map(lacking_text, store.report(pairing).lacking)
        pairing = read_pairing(directory)
        epoch = max(epoch, pairing.epoch) + 1
        if pairing.diverged_s is not None:
            diverged_s = pairing.diverged_s if diverged_s is None else min(diverged_s, pairing.diverged_s)
        active = {"role": ACTIVE, "epoch": epoch, "active_epoch": epoch, "until_s": 0.0, "diverged_s": diverged_s}
        pairing, unreached = change_pairing(directory, pairing, author, hurry_until_s=0.0, **active)
        time.sleep(2 * CHECK_INTERVAL_S)
        return warnings + [f"{node['name']}: {node['text']}" for node in unreached]


def answer(store: SiteStore, pairing: SitePairing, request: Message) -> Message:
    """Responds to an authenticated request of the other site."""
    action = request["do"]
    if pairing.role == INVITING and action in ("inventory", "join"):
        return answer_invited(store, pairing, request)
    if action == "hello":
        # The role is read first, because an older report could confirm an earlier pause.
        current, now_s = read_pairing(store.directory), time.time()
        report = asdict(store.report(pairing))
        hurries = now_s < current.hurry_until_s
        return {"role": SiteRole.of(current, now_s), "report": report, "now_s": now_s, "hurries": hurries}
    if action == "shard":
        return {"shard": store.read(int(request["index"]))[0]}
    if action == "unpair":
        leave(store.directory, pairing.other_url)
        return {}
    raise SiteError(f"this site does not know the request {action!r:.40}")
