"""Examines the parts and the bodies of storage classes to which the scan has found no reference.

These are all that a repair removes, and only with this proof:

1. The scan has read every drive, and none has an object that refers to them. Rows play no part in that.
2. Fresh reads of all places where such an object can be find none, and no write in doubt.
3. No drive has written them for `removal_age_s`.
4. Nothing else is wrong in their bucket, and no object is unreadable, because either could hide a reference.

While data of their bucket is lost, or a possible owner has a damage marker, they are not even reported as unused.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain

from objstore.admin.check.context import CheckContext
from objstore.admin.check.deletions import is_queued, note_queued
from objstore.admin.check.facts import ObjectFacts, facts_about, history_of
from objstore.admin.check.findings import CheckFinding, FindingKind, FindingSeverity
from objstore.admin.check.markers import read_markers
from objstore.admin.check.objects import key_in
from objstore.admin.check.repairs import delete_later
from objstore.admin.check.space import SpaceUse
from objstore.admin.check.spool import Suspect
from objstore.admin.check.subjects import CheckSubject, owner_of_body, subject_of
from objstore.core import uploads
from objstore.core.names import RESERVED
from objstore.core.sizes import describe_size
from objstore.core.stubs import FROM_ID
from objstore.storage.db.location import CONTAINERS

_UNUSED = f"(hash = ? OR alias = ?) AND use = {SpaceUse.UNEXPLAINED:d}"


def examine_unused(context: CheckContext, suspects: Sequence[Suspect]) -> dict[str, list[CheckFinding]]:
    return {each.key: list(_examine(context, bytes.fromhex(each.key))) for each in suspects}


def _examine(context: CheckContext, digest: bytes) -> Iterator[CheckFinding]:
    """Examines one body or the objects of one upload. If they are in use after all, the spool is corrected."""
    spool = context.spool
    paths = [path for (path,) in spool.rows(f"SELECT DISTINCT path FROM objects WHERE {_UNUSED}", digest, digest)]
    found = [
        each for each in facts_about(context, [each for each in paths if not is_queued(context, each)]) if each.is_live
    ]
    if context.drives.silent and found:
        return  # A silent drive may have the reference.
    if found and _is_near_damage(context, found):
        return
    is_leaving = not found or _awaits_release(context, found)
    use, is_certain = (SpaceUse.COMPACTION, True) if is_leaving else _use_of(context, found)
    age_s = min((form.age_s for each in found for form in each.forms), default=0)
    if use is None and age_s < context.options.grace_s:
        use = SpaceUse.UPLOADS
    if use is not None:
        spool.run(f"UPDATE objects SET use = ? WHERE {_UNUSED}", use, digest, digest)
        return
    subject, paths = _subject(found), [each.path for each in found]
    doubt = "a write of its key is in doubt" if not is_certain else _doubt(context, subject, age_s)
    size = describe_size(sum(form.used_bytes for each in found for form in each.forms))
    detail = f"no object refers to it ({size})" + (f"; it is kept because {doubt}" if doubt else "")
    evidence = max(form.timestamp for each in found for form in each.forms)
    yield CheckFinding(
        FindingKind.UNUSED, subject, detail, (), evidence, None if doubt else partial(_remove, context, paths)
    )


def _is_near_damage(context: CheckContext, found: Sequence[ObjectFacts]) -> bool:
    """Returns whether something that is lost may refer to these objects, or their bucket's state is not proven."""
    account, bucket, *_ = _subject(found)
    query = "SELECT 1 FROM findings WHERE account = ? AND bucket = ? AND severity = ? AND NOT is_repaired"
    places = (account, bucket), (account, ""), ("", "")
    if any(context.spool.value(query, *names, FindingSeverity.DAMAGED) for names in places):
        return True
    (listing,) = context.listings.states([f"{account}/{bucket}"]).values()
    if listing.replicas and not (listing.is_live or listing.is_deleted):
        return True
    hash_hex = context.drives.hash_of(listing.path)
    has_markers = any(each.markers for each in _possible_owners(context, found) or ())
    return has_markers or bool(read_markers(context, CONTAINERS, [hash_hex]))


def _awaits_release(context: CheckContext, found: Sequence[ObjectFacts]) -> bool:
    """Returns whether these are the objects of an upload about which the expirer is going to decide."""
    account, bucket, key, *_ = _subject(found)
    name = uploads.release_name(key, _upload_of(found[0]))
    return bool(uploads.parse_release(name)) and is_queued(
        context, f"{account}/{uploads.hidden_container(bucket)}/{name}"
    )


def _use_of(context: CheckContext, found: Sequence[ObjectFacts]) -> tuple[SpaceUse | None, bool]:
    """Returns the use of an object that refers to these or None, and whether all places have given a clear result."""
    targets = {each.path for each in found} | {each.meaning.alias for each in found if each.meaning}
    is_certain = all(each.meaning is not None for each in found)
    owners = _possible_owners(context, found)
    for owner in owners or ():
        for form in (each for each in owner.forms if each.is_live):
            meaning = owner.meaning_of(form)
            if meaning is not None and any(each.target in targets for each in meaning.references):
                return min(meaning.use, SpaceUse.UPLOADS), True
            if _is_transition_of(found[0].path, form.timestamp):
                return SpaceUse.UPLOADS, True
        is_certain &= _is_clear(owner)
    return None, is_certain and owners is not None


def _possible_owners(context: CheckContext, found: Sequence[ObjectFacts]) -> Iterator[ObjectFacts] | None:
    """Returns the objects that could refer to these, or None if their key is unknown.

    An upload's record comes first, because a completion stores the object before it removes the record.
    """
    if (stub := owner_of_body(found[0].path)) is not None:
        is_of_key = FROM_ID in found[0].path.rpartition(RESERVED)[2]
        return history_of(context, *subject_of(stub)[:3]) if is_of_key else facts_about(context, [stub])
    account, bucket, key, *_ = _subject(found)
    if not key:
        return None
    record = uploads.upload_name(uploads.UploadState.OPEN, key, _upload_of(found[0]))
    path = f"{account}/{uploads.hidden_container(bucket)}/{record}"
    return chain(facts_about(context, [path]), history_of(context, account, bucket, key))


def _is_transition_of(body: str, timestamp: str) -> bool:
    """Returns whether a body belongs to an unfinished transition of an object, which the lifecycle daemon completes."""
    return body.rpartition(RESERVED)[2].startswith(timestamp.partition("_")[0])


def _is_clear(facts: ObjectFacts) -> bool:
    """Returns whether all drives agree on an object, so that no other state of it can become current again."""
    row = facts.row
    if row is not None and not row.is_deleted and not any(form.timestamp >= row.timestamp for form in facts.forms):
        return False
    for form in facts.forms:
        meaning = facts.meaning_of(form)
        is_readable = not form.is_live or (meaning is not None and not meaning.is_opaque)
        if form.has_prepared or len(form.current) < len(form.holdings) or not is_readable:
            return False
    return True


def _doubt(context: CheckContext, subject: CheckSubject, age_s: float) -> str:
    """Returns why the scan does not prove that something is unused, or "" if it does."""
    state, options = context.state, context.options
    if options.bucket:
        return "only a check of all buckets can prove that"
    if not options.removes:
        return "only --repair removes data"
    if age_s < options.removal_age_s:
        return "it was written recently"
    if state.drives != sorted({drive.label for drive in context.drives.all()}):
        return "the drives have changed during the check"
    query = "SELECT 1 FROM findings WHERE account = ? AND bucket = ? AND severity != ? AND NOT is_repaired"
    if any(context.spool.value(query, *names, FindingSeverity.UNUSED) for names in (subject[:2], ("", ""))):
        return "other problems could hide a reference to it"
    return "an interrupted write is not decided yet" if state.counts.get("undecided") else ""


def _upload_of(facts: ObjectFacts) -> str:
    return uploads.upload_of_part(facts.name) or (uploads.parse_upload(facts.name) or ("", "", ""))[2]


def _subject(found: Sequence[ObjectFacts]) -> CheckSubject:
    subject = subject_of(found[0].path)
    if owner_of_body(found[0].path) is not None:
        return subject
    described = (each.state.description for each in found if each.state)
    keys = chain((subject_of(each.path).key for each in found), (key_in(each.headers) for each in described if each))
    return subject._replace(key=next(filter(None, keys), ""), item=f"parts of upload {_upload_of(found[0])}")


def _remove(context: CheckContext, paths: Sequence[str]) -> None:
    if delete_later(context, paths):
        note_queued(context, paths)
