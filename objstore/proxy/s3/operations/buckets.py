"""ListBuckets, CreateBucket, HeadBucket, DeleteBucket and GetBucketLocation."""

import re

from objstore.core.info import ContainerInfo
from objstore.core.lifecycle.trash import TrashNotEmpty
from objstore.core.names import quoted, wsgi_of
from objstore.core.policy import POLICY_NAME
from objstore.core.snapshots import SnapshotRefused
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import is_swift_upload_container
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import BucketNames
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.bucket_grants import granted_buckets
from objstore.proxy.authz.evaluation import denial_by_session, denial_on_account, session_policy_of
from objstore.proxy.authz.iam.chosen_keys import is_chosen_id
from objstore.proxy.authz.iam.service import principal_of
from objstore.proxy.authz.operation import GrantedBy, Permission
from objstore.proxy.authz.policy.void_statements import S3_ARN
from objstore.proxy.authz.s3_acl import CANNED_OF_BUCKETS
from objstore.proxy.s3.access.acls import bucket_grants
from objstore.proxy.s3.access.initial import new_bucket_headers
from objstore.proxy.s3.access.requested import of_headers
from objstore.proxy.s3.access.settings import pieces_of
from objstore.proxy.s3.access.visible_buckets import is_visible
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import SOURCE, S3Call
from objstore.proxy.s3.iam.caller import IamCaller
from objstore.proxy.s3.operations import object_lock
from objstore.proxy.s3.operations.listings import LISTING_BYTES_MAX
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.target import check_new_bucket
from objstore.proxy.s3.protocol.times import document_time
from objstore.runtime.concurrency.time_slice import TimeSlice

XML = "application/xml"
DEFAULT_LOCATION = "us-east-1"
_BUCKETS_MAX = 10_000
_TAGS_OF_NEW_BUCKET = (Permission("s3:TagResource"), Permission("s3:PutBucketTagging", GrantedBy.DEFAULT))
_is_aws_region = re.compile(r"EU|[a-z]{2,4}(-[a-z]{1,12}){1,2}-[0-9]{1,2}").fullmatch
_POLICY = "x-storage-policy"
_SHOWING_A_BUCKET = ("s3:ListBucket", "s3:GetBucketLocation")


def list_buckets(call: S3Call) -> Response:
    if call.signed is None:
        raise S3Error("AccessDenied")
    max_buckets = call.query.get("max-buckets") or str(_BUCKETS_MAX)
    limit = int("0" + max_buckets.lstrip("0")[:9]) if max_buckets.isascii() and max_buckets.isdigit() else 0
    if not 1 <= limit <= _BUCKETS_MAX:
        raise invalid_argument("max-buckets", max_buckets, f"max-buckets must be between 1 and {_BUCKETS_MAX}.")
    prefix = call.query.get("prefix", "")
    marker = call.query.get("continuation-token", "")
    query = f"format=json&limit={min(limit + 1, _BUCKETS_MAX)}&prefix={quoted(prefix)}&marker={quoted(marker)}"
    response = call.request_account("GET", query=query)
    if response.status == HTTPStatus.NOT_FOUND:
        response.discard()
        rows = []
    elif response.status == HTTPStatus.FORBIDDEN and (granted := _granted_names(call)):
        response.discard()
        rows = _rows_of(call, [name for name in granted if name.startswith(prefix) and name > marker])
    elif response.status == HTTPStatus.FORBIDDEN and (rows := _rows_by_policy(call, prefix, marker)):
        response.discard()
    elif not response.is_success:
        raise call.failure(response)
    else:
        rows = call.json(response, LISTING_BYTES_MAX)
    region = call.settings.location
    # A client may sign for any region, and then regards the buckets as being there.
    if (call.query.get("bucket-region") or region) not in (region, call.signed.region):
        rows = []
    buckets: list[tuple[str, Content]] = [
        (
            "Bucket",
            [("Name", row["name"]), ("CreationDate", document_time(row["last_modified"])), ("BucketRegion", region)],
        )
        for row in rows[:limit]
        if not is_swift_upload_container(row["name"])
    ]
    owner = call.signed.key.owner
    content: list[tuple[str, Content]] = [("Owner", [("ID", owner), ("DisplayName", owner)]), ("Buckets", buckets)]
    if len(rows) > limit or len(rows) == _BUCKETS_MAX:
        content.append(("ContinuationToken", rows[limit - 1]["name"]))
    if prefix:
        content.append(("Prefix", prefix))
    return Response(HTTPStatus.OK, {"content-type": XML}, document("ListAllMyBucketsResult", content))


def _granted_names(call: S3Call) -> list[str]:
    """Returns the sorted names of the buckets in which the signer has own rights, unless a policy forbids listing."""
    assert call.signed is not None
    key = call.signed.key
    listing = Request(child_environ(call.environ, "GET", wsgi_of(f"/v1/{key.account}"), source=SOURCE))
    try:
        principal = principal_of(call.environ)
    except UserDirectoryUnavailable:
        raise S3Error("ServiceUnavailable") from None
    if principal is not None and denial_on_account(listing, principal, lambda request: None) is not None:
        return []
    if key.session is not None and key.session.policy is not None:
        if denial_by_session(listing, key.session.policy, principal) is not None:
            return []
    return list(granted_buckets(call.environ.get(keys.REMOTE_USER, "").split(","), key.account))


def _rows_by_policy(call: S3Call, prefix: str, marker: str) -> list[dict[str, str]]:
    """Returns the rows of the buckets that a chosen key or its session may list or locate. Raises S3Error.

    With minio_grants, this applies to every caller with identity policies, and a part of a bucket suffices.
    """
    assert call.signed is not None
    key, principal = call.signed.key, principal_of(call.environ)
    has_minio_grants = keys.MINIO_GRANTS in call.environ
    if principal is None or not (has_minio_grants or is_chosen_id(principal.key_id)):
        return []
    caller = IamCaller(call.environ, key.account, key.owner, key.user, False, principal)
    session_policy = session_policy_of(call.environ)

    def verdicts(action: str, bucket: str) -> list[bool | None]:
        by_session = session_policy is None or session_policy.verdict(caller.request(action, bucket, {}))
        return [by_session, caller.identity_verdict(caller.request(action, S3_ARN + bucket, {}))]

    if False in verdicts("s3:ListAllMyBuckets", ""):
        return []
    query = f"format=json&limit={_BUCKETS_MAX}&prefix={quoted(prefix)}&marker={quoted(marker)}"
    # A session policy would refuse even an authorized subrequest. It is applied to each row instead.
    environ = {name: value for name, value in call.environ.items() if name != keys.SESSION}
    unconfined = call.repeated(environ, call.target, call.signed, key.account)
    response = unconfined.request_account("GET", query=query, is_authorized=True)
    if not response.is_success:
        raise call.failure(response)
    turns, rows, is_chosen = TimeSlice(), [], is_chosen_id(principal.key_id)
    for row in call.json(response, LISTING_BYTES_MAX):
        name = row["name"]
        is_allowed = is_chosen and any(all(verdicts(action, name)) for action in _SHOWING_A_BUCKET)
        if is_allowed or (has_minio_grants and is_visible(call, caller, name, turns)):
            rows.append(row)
        turns.give()
    return rows


def _rows_of(call: S3Call, names: list[str]) -> list[dict[str, str]]:
    """Returns rows like those of an account's listing, for the named buckets that exist. Raises S3Error."""
    assert call.signed is not None
    rows = []
    for name in names:
        response = call.subrequest("HEAD", bucket=name, account=call.signed.key.account, is_authorized=True)
        if response.is_success:
            created = Timestamp.parse(response.headers["x-timestamp"])
            rows.append({"name": name, "last_modified": created.isoformat})
        elif response.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
            raise call.failure(response)
        response.discard()
    return rows


def create(call: S3Call) -> Response:
    if call.signed is None:
        raise S3Error("AccessDenied")
    check_new_bucket(call.bucket)
    body = call.body()
    return create_in(call, call.signed.key.account, *(_configured(call, body) if body else ({}, "")))


def create_in(call: S3Call, account: str, sysmeta: dict[str, str], policy: str) -> Response:
    """Creates a bucket with a valid name for an authenticated client. `policy` is "" for the default."""
    try:
        return _create(call, account, sysmeta, policy)
    except S3Error as error:
        if error.code != "NoSuchBucket":
            raise
        raise S3Error("OperationAborted", "The bucket is being deleted. Try again.", error.fields) from None


def _create(call: S3Call, account: str, sysmeta: dict[str, str], policy: str) -> Response:
    bucket = call.bucket
    headers = new_bucket_headers(call, call.owner_of(account), sysmeta) | ({_POLICY: policy} if policy else {})
    lock = object_lock.of_new_bucket(call)
    names: BucketNames | None = call.environ.get(keys.BUCKET_NAMES)
    # This read precedes the claim, so a deletion that it reveals has an earlier timestamp and spares the claim.
    info = call.info(account, bucket, fresh=True)
    owner = account if names is None else names.claim(call.environ, bucket, account, renews=not info.exists)
    if owner is None:
        raise S3Error("ServiceUnavailable")
    if owner != account:
        raise S3Error("BucketAlreadyExists", fields={"BucketName": bucket})
    if info.exists:
        _check_existing_bucket(call, account, policy)
        if lock and not info.has_object_lock:
            why = "You already own this bucket, and it has no object lock. Enable versioning and then object lock."
            raise S3Error("BucketAlreadyOwnedByYou", why, {"BucketName": bucket})
        if call.settings.location != DEFAULT_LOCATION or call.settings.refuse_existing_bucket:
            raise S3Error("BucketAlreadyOwnedByYou", fields={"BucketName": bucket})
        _check_existing_acl(call, info)
    else:
        response = call.subrequest("PUT", account=account, headers=headers | lock)
        if not response.is_success:
            if names is not None:
                names.release(bucket, account)
            error = call.failure(response)
            raise _unknown_policy(policy) if policy and response.status == HTTPStatus.BAD_REQUEST else error
        response.discard()
    return Response(HTTPStatus.OK, {"location": f"/{bucket}"})


def _configured(call: S3Call, body: bytes) -> tuple[dict[str, str], str]:
    """Returns the system metadata and the storage policy, or "", that the body of a CreateBucket request specifies.

    The location REGION:POLICY or :POLICY selects a policy, as it selects a placement target in Ceph. Raises S3Error.
    """
    configuration = parsed(body, "CreateBucketConfiguration")
    location = text_in(configuration, "LocationConstraint") or ""
    region, _, policy = (location, "", "") if location == call.settings.location else location.partition(":")
    _check_location(call, region)
    if policy and not POLICY_NAME.fullmatch(policy):
        raise _unknown_policy(policy)
    sets = configuration.findall("Tags")
    bucket_tags = tags.of_element(sets[0], tags.BUCKET_TAGS_MAX) if sets else {}
    values = {"s3:locationconstraint": (location,)} if location else {}
    amend(call.environ, values, *(_TAGS_OF_NEW_BUCKET if bucket_tags else ()))
    return pieces_of(tags.OF_BUCKET, tags.text(bucket_tags)) if bucket_tags else {}, policy


def _unknown_policy(name: str) -> S3Error:
    why = f"There is no storage policy {name[:64]!r} for new buckets. GET /info lists the policies."
    return S3Error("InvalidLocationConstraint", why, {"LocationConstraint": f":{name[:64]}"})


def _check_existing_bucket(call: S3Call, account: str, policy: str) -> None:
    """Raises S3Error if the client is not permitted to create the bucket, which already exists, or if the bucket lacks
    the requested storage policy."""
    response = call.subrequest("HEAD", account=account)
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    if policy and (found := response.headers.get(_POLICY, "")).lower() != policy.lower():
        why = f"You already own this bucket, and it has the storage policy {found}."
        raise S3Error("BucketAlreadyOwnedByYou", why, {"BucketName": call.bucket})


def _check_existing_acl(call: S3Call, info: ContainerInfo) -> None:
    """Raises S3Error if the request shares the bucket, which already exists, in another way than its ACL does.

    AWS replaces the ACL instead. Clients that create their bucket before each upload would then undo its sharing.
    Many of them send the ACL `private`, which therefore counts as no request.
    """
    wanted = of_headers(call, call.owner, call.owner, CANNED_OF_BUCKETS)
    if wanted is not None and not wanted.is_private and not wanted.is_like(bucket_grants(call, info)):
        why = "You already own this bucket, and it has another ACL. Use PutBucketAcl to change it."
        raise S3Error("BucketAlreadyOwnedByYou", why, {"BucketName": call.bucket})


def _check_location(call: S3Call, location: str) -> None:
    """Raises S3Error unless the location is the store's region, or one that the client's signature can request.

    Clients create buckets in the region that they are configured for, and by default a signature may name any region.
    They sign for that region, or for AWS's global endpoint, which creates buckets in all regions. us-east-1 means the
    same as no location.
    """
    assert call.signed is not None
    known, signed = call.settings.location, call.signed.region or DEFAULT_LOCATION
    is_global = signed == DEFAULT_LOCATION and _is_aws_region(location)
    is_tolerated = not call.settings.check_region and (is_global or call.settings.minio.accepts_any_location)
    if location not in ("", DEFAULT_LOCATION, known, signed) and not is_tolerated:
        why = f"The region is {known}, not {location[:64]!r}. To choose a storage policy, use the location :POLICY."
        raise S3Error("IllegalLocationConstraintException", why)


def head(call: S3Call) -> Response:
    response = call.subrequest("HEAD")
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return Response(HTTPStatus.OK, {"x-amz-bucket-region": call.settings.location, "content-type": XML})


def delete(call: S3Call) -> Response:
    names: BucketNames | None = call.environ.get(keys.BUCKET_NAMES)
    release = None if names is None else names.prepare_release(call.bucket, call.account)
    response = call.subrequest("DELETE")
    if response.status == HTTPStatus.CONFLICT and not isinstance(response.error, SnapshotRefused):
        response.discard()
        why = str(response.error) if isinstance(response.error, TrashNotEmpty) else ""
        raise S3Error("BucketNotEmpty", why, {"BucketName": call.bucket})
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    if release is not None:
        release()
    return Response(HTTPStatus.NO_CONTENT)


def location(call: S3Call) -> Response:
    response = call.subrequest("HEAD")
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    known = call.settings.location
    text = "" if known == DEFAULT_LOCATION else known
    return Response(HTTPStatus.OK, {"content-type": XML}, document("LocationConstraint", text))


OPERATIONS = {
    ("GET", "service", ""): list_buckets,
    ("PUT", "bucket", ""): create,
    ("HEAD", "bucket", ""): head,
    ("DELETE", "bucket", ""): delete,
    ("GET", "bucket", "location"): location,
}
