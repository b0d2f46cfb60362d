"""Executes a transition that a scan has planned, with proxy/server/mover/transition.py for each stored object.

The parts of an upload come first, and then the version. A listing therefore shows the new class only when all bytes
have it, and the next scan repeats a transition that was interrupted.
"""

import logging
from contextlib import suppress

from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.entries import BODY_OF
from objstore.core.errors import DomainError
from objstore.core.lifecycle.plan import DueRemoval
from objstore.core.lifecycle.transitions import next_class
from objstore.core.policy import STANDARD_CLASS
from objstore.core.row_etag import placed_class
from objstore.core.stubs import STORED_CLASS
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import UPLOAD_ID, hidden_container, is_id
from objstore.core.version_names import LINK_TARGET
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.object_read import WRITTEN
from objstore.http.wsgi.environ import INFO
from objstore.http.wsgi.internal_client import ListingFailed
from objstore.http.wsgi.moves import MOVES, MoveService
from objstore.jobs.lifecycle.bucket import LifecycleBucket
from objstore.jobs.lifecycle.candidate import CHANGED_SINCE, CandidateKept
from objstore.jobs.lifecycle.listing import listed_parts
from objstore.jobs.lifecycle.removal import CandidateCheck, LifecycleRemover

STAYED = "stayed"
"""The counter of the candidates that already have their class, or that only refer to other objects."""
NO_POLICY = "class_without_policy"
"""The counter of the candidates whose class has lost its policy, or has none at this site."""
_REFERENCES = frozenset({LINK_TARGET, "x-object-manifest", "x-static-large-object"})
_log = logging.getLogger("objstore.container-lifecycle")


def transition(remover: LifecycleRemover, bucket: LifecycleBucket, due: DueRemoval) -> str:
    """Moves a candidate if it is still due, and returns the name of the counter for the outcome."""
    try:
        return _transition(remover, CandidateCheck(remover, bucket, due))
    except CandidateKept as kept:
        return kept.counter
    except (DomainError, ListingFailed) as error:
        with suppress(DomainError):
            if remover.read_bucket(bucket.account, bucket.name, bucket.partition) is None:
                return CHANGED_SINCE  # The bucket or its rules have been deleted.
        _log.warning(
            "bucket=%r key=%r problem=%r: not moved; a later pass will retry", bucket.path, due.key, str(error)
        )
        return FAILURES


def _transition(remover: LifecycleRemover, check: CandidateCheck) -> str:
    bucket, due, mapped = check.bucket, check.due, check.environ[INFO].storage_classes()
    if not any(each.transitions[0].storage_class in mapped for each in due.rules):
        return NO_POLICY
    rule = check.rule()
    present, upload = check.stored.get(STORED_CLASS, STANDARD_CLASS), check.stored.get(UPLOAD_ID, "")
    wanted = next_class(rule, present)
    if wanted not in mapped:
        return STAYED if wanted == present else NO_POLICY
    is_current = due.current and due.version and due.current.version_id == due.version.id
    steps: list[tuple[str, str, Timestamp | None]] = []
    if wanted != present or wanted != placed_class(check.stored.get(ROW_ETAG, "")):
        if not is_id(upload) and _REFERENCES & check.stored.keys():
            return STAYED  # Its segments or its target are visible objects, to which their own rules apply.
        if upload:
            steps += [
                (hidden_container(bucket.name), each, None) for each in listed_parts(remover.listings, bucket, upload)
            ]
        if BODY_OF in check.stored and is_current:
            # A restored version shares an older one's body, which moves along unless another rule has moved it.
            holder = check.entry.location(check.stored[BODY_OF])
            if check.read(*holder).get(STORED_CLASS, STANDARD_CLASS) == present:
                steps.append((*holder, None))
        container, name = (bucket.name, due.key) if due.version is None else check.entry.location(due.version.id)
        steps.append((container, name, timestamp_in(check.stored, WRITTEN)))
    if not steps:
        return STAYED
    check.check_bucket()
    moves: MoveService = check.environ[MOVES]
    for container, name, written in steps:
        # A part that no object uses may be deleted at any time.
        if not moves.transition(check.environ, (bucket.account, container, name), written, wanted) and written:
            return CHANGED_SINCE
    version_id = due.version.id if due.version else "-"
    _log.info("bucket=%r key=%r id=%s rule=%r: moved to %s", bucket.path, due.key, version_id, rule.id, wanted)
    return due.action.value
