"""The operations for a bucket's replication rules, and the list of the targets that its rules may name."""

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from objstore.client.copying.destinations import DestinationRefused, check_destination
from objstore.client.copying.peer_messages import SUBRESOURCE
from objstore.core.bucket_replication.rules import (
    REPLICATION,
    REPLICATION_PIECES_MAX,
    Destination,
    ReplicationRules,
    own_replication,
    stored_replication,
)
from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.info import ContainerInfo
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS, ReplicationTargetService, TargetsUnavailable
from objstore.http.wsgi.response import Response
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.bucket_replication.state import ReplicationUnavailable
from objstore.proxy.s3.access.settings import authorized_info, pieces_of, store_text
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.replication_document import render_replication_rules, replication_rules_of
from objstore.proxy.s3.replication_rights import ExportRights

_DOCUMENT_BYTES_MAX = 2 << 20
_DESTINATIONS_MAX = 28
"""The limit of Amazon S3. Each destination is contacted during the request, and followed separately."""
_XML = {"content-type": "application/xml"}


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    body, targets = call.body(_DOCUMENT_BYTES_MAX), _offered_targets(call)
    rules = replication_rules_of(body, targets, lambda: os.urandom(8).hex())
    if info.has_legacy_versions:
        why = "A container with X-Versions-Location or X-History-Location cannot be replicated."
        raise S3Error("InvalidBucketState", f"{why} Remove that header first.")
    if (count := len(rules.destinations)) > _DESTINATIONS_MAX:
        raise S3Error("InvalidRequest", f"A bucket can have at most {_DESTINATIONS_MAX} destinations, not {count}.")
    former = own_replication(info.sysmeta)
    rules = ExportRights.of_call(call, info).with_authors(rules, former)
    for destination in rules.destinations:
        # A known destination is not checked again, so that its rules can be changed while it is down.
        if destination not in former.destinations:
            _check(call, info, destination, targets)
    _store(call, info, rules)
    return Response(HTTPStatus.OK)


def get(call: S3Call) -> Response:
    return Response(HTTPStatus.OK, dict(_XML), render_replication_rules(rules_of(call, authorized_info(call))))


def delete(call: S3Call) -> Response:
    info = authorized_info(call)
    if REPLICATION in info.sysmeta:
        _store(call, info, ReplicationRules(()))
    # Amazon S3 responds with 204. MinIO responds with 200, and its client for Go, which mc uses, accepts nothing else.
    is_minio_client = "minio-go/" in call.environ.get("HTTP_USER_AGENT", "")
    return Response(HTTPStatus.OK if is_minio_client else HTTPStatus.NO_CONTENT)


def list_targets(call: S3Call) -> Response:
    """Lists the names of the targets, but not their addresses. Amazon S3 has no such operation."""
    authorized_info(call)
    listed: Content = [
        ("Target", [("Name", target.name), ("Kind", target.kind), ("Bucket", target.bucket)])
        for target in _offered_targets(call).values()
    ]
    return Response(HTTPStatus.OK, dict(_XML), document("ReplicationTargets", listed))


def announce_replicas(call: S3Call) -> Response:
    """Tells another cluster that has a valid key, and no bucket yet, that this one can merge replicas."""
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, b'{"versions": true, "lock": true}')


def rules_of(call: S3Call, info: ContainerInfo) -> ReplicationRules:
    """Returns the bucket's rules. Raises S3Error if it has none."""
    try:
        rules = stored_replication(info.sysmeta)
    except ValueError as error:
        raise S3Error("InternalError", f"The stored rules cannot be read ({error}). Set them again.") from None
    if rules is None or not (rules := rules.without_sites()).rules:
        raise S3Error("ReplicationConfigurationNotFoundError", fields={"BucketName": call.bucket})
    return rules


@contextmanager
def unavailable_as_503() -> Iterator[None]:
    try:
        yield
    except (ReplicationUnavailable, TargetsUnavailable) as error:
        raise S3Error("ServiceUnavailable", str(error)) from None


def all_targets(environ: Environ) -> Mapping[str, ReplicationTarget]:
    service: ReplicationTargetService = environ[REPLICATION_TARGETS]
    with unavailable_as_503():
        return service.all()


def _offered_targets(call: S3Call) -> dict[str, ReplicationTarget]:
    targets = all_targets(call.environ)
    return {name: each for name, each in targets.items() if each.is_offered_to(call.account, call.bucket)}


def _store(call: S3Call, info: ContainerInfo, wanted: ReplicationRules) -> None:
    try:
        former = stored_replication(info.sysmeta)
    except ValueError:
        former = None
    rules = wanted.replacing(former, time.time())
    text = rules.dump() if rules.rules else ""
    pieces_of(REPLICATION, text, REPLICATION_PIECES_MAX)  # Rules that are too long must not be prepared.
    if wanted.rules:
        with unavailable_as_503():
            replication_of(call.environ).prepare(call.account, call.bucket, rules)
    store_text(call, REPLICATION, text, info, REPLICATION_PIECES_MAX)


def _check(call: S3Call, info: ContainerInfo, destination: Destination, targets: dict[str, ReplicationTarget]) -> None:
    target = targets.get(destination.target)
    if target is None:
        problem = f"The bucket has no target {destination.target!r}." if destination.target else "Role names no target."
        known = ", ".join(targets) or "none; an operator must add one with: objstore replicate target add"
        raise S3Error("InvalidRequest", f"{problem} The targets are: {known}.")
    if not target.serves(call.account, call.bucket, destination):
        raise S3Error("InvalidRequest", f"The target {target.name} leads only to the bucket {target.bucket}.")
    try:
        check_destination(target, destination.bucket, info)
    except DestinationRefused as error:
        raise S3Error("InvalidRequest", target.without_address(str(error))) from None


OPERATIONS = {
    ("PUT", "bucket", "replication"): put,
    ("GET", "bucket", "replication"): get,
    ("DELETE", "bucket", "replication"): delete,
    ("GET", "bucket", "replication-targets"): list_targets,
    ("GET", "service", SUBRESOURCE): announce_replicas,
}
