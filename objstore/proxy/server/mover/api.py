"""The requests with which an operator watches, plans and starts the move of a bucket. See doc/formats/console.md.

    GET  /v1/ACCOUNT/CONTAINER?bucket-move           the bucket's policy, and the progress of a running move
    GET  /v1/ACCOUNT/CONTAINER?bucket-move=POLICY    the same, with the plan for a move to POLICY
    POST /v1/ACCOUNT/CONTAINER?bucket-move=POLICY    starts or reverses the move; 409 if the plan refuses it

A move uses the cluster's drives and network, and changes how durable the data is, so owning the bucket is not enough.
"""

import json
from contextlib import suppress
from typing import Any

from objstore.core.bucket_move import MoveInProgress
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import REMOTE_USER, RESELLER, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.proxy.authz.check import denial
from objstore.proxy.server.handlers.bucket_summary import MEDIA_TYPE
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.mover.plan import BucketState, MovePlan, plan_move, policy_name
from objstore.proxy.server.moves.records import MoveRecords, RecordUnavailable
from objstore.proxy.server.responses import failure

BUCKET_MOVE = "bucket-move"


class MoveRequests:
    def __init__(self, infos: InfoCache, records: MoveRecords) -> None:
        self._infos = infos
        self._records = records

    def respond(self, request: Request, path: ClientPath) -> Response:
        assert path.account is not None and path.container is not None
        denied = denial(request)
        if denied is not None:
            return denied
        if not request.environ.get(RESELLER):
            return plain(HTTPStatus.FORBIDDEN, "Only an operator of the cluster (a reseller admin) may move a bucket.")
        try:
            return self._respond(request, path.account, path.container)
        except RecordUnavailable, MoveInProgress:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def policy_state(
        self, environ: Environ, path: ClientPath, info: ContainerInfo, has_figures: bool
    ) -> dict[str, Any]:
        """Returns the fields `storage_policy` and `move` of a bucket's summary.

        has_figures: Whether a running move includes what is left, which costs requests to the container servers.
        """
        assert path.account is not None and path.container is not None
        move = None
        if info.move is not None and info.move.is_running:
            move = {
                "from": policy_name(self._infos, info.move.source),
                "to": policy_name(self._infos, info.move.target),
            }
            with suppress(RecordUnavailable):
                if has_figures:
                    found = self._progress(BucketState.read(self._records, environ, path.account, path.container))
                    return {"storage_policy": found["policy"], "move": found["move"]}
        return {"storage_policy": policy_name(self._infos, info.policy_index), "move": move}

    def _respond(self, request: Request, account: str, bucket: str) -> Response:
        environ, services, wanted = request.environ, self._infos.services, request.query[BUCKET_MOVE]
        target = services.cluster.policies.by_name(wanted)
        if target is None and (wanted or request.method == "POST"):
            known = ", ".join(policy.name for policy in services.cluster.policies)
            return plain(
                HTTPStatus.BAD_REQUEST, f"There is no storage policy {wanted[:80]!r}; expected one of {known}."
            )
        state = BucketState.read(self._records, environ, account, bucket)
        if not state.own.info.exists:
            return failure(HTTPStatus.NOT_FOUND)
        if target is None:
            return _json(HTTPStatus.OK, self._progress(state))
        plan = plan_move(self._infos, environ, account, state, target, bucket)
        planned = _plan(plan, target.name, state.usage(outside=target.index))
        if request.method == "GET" or plan.refusals:
            status = HTTPStatus.OK if request.method == "GET" else HTTPStatus.CONFLICT
            return _json(status, {**self._progress(state), "plan": planned})
        own = self._records.direct(environ, account, bucket, target.index)._replace(usage=state.own.usage)
        user = str(environ.get(REMOTE_USER, "")).partition(",")[0]
        services.logger.info(
            "account=%r bucket=%r policy=%s user=%r: move requested", account, bucket, target.name, user
        )
        return _json(HTTPStatus.ACCEPTED, {**self._progress(BucketState(own, state.hidden)), "plan": planned})

    def _progress(self, state: BucketState) -> dict[str, Any]:
        info, (objects, size_bytes) = state.own.info, state.usage()
        objects_left, bytes_left = state.usage(outside=state.destination)
        move = None
        if info.move is not None and info.move.is_running:
            move = {
                "from": policy_name(self._infos, info.move.source),
                "to": policy_name(self._infos, info.move.target),
                "phase": info.move.phase.value,
                "objects_left": objects_left,
                "bytes_left": bytes_left,
            }
        policy = policy_name(self._infos, info.policy_index)
        return {"policy": policy, "objects": objects, "bytes": size_bytes, "move": move}


def _plan(plan: MovePlan, target: str, usage: tuple[int, int]) -> dict[str, Any]:
    sizes = {} if plan.space is None else {k: v for k, v in plan.space._asdict().items() if k.endswith("_bytes")}
    found = {"to": target, "objects": usage[0], "bytes": usage[1], "is_needed": plan.space is not None}
    return {**found, **sizes, "refusals": plan.refusals}


def _json(status: int, value: dict[str, Any]) -> Response:
    return Response(status, {"content-type": MEDIA_TYPE}, json.dumps(value).encode())
