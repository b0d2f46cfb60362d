"""The checks of a replication target and of a bucket in it, and the changes to the stored targets."""

from contextlib import closing
from dataclasses import replace

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from objstore.client.copying.connection import check_address, s3_client
from objstore.client.copying.peer import peer_facts
from objstore.client.copying.targets import open_target
from objstore.client.errors import ClientError
from objstore.client.s3 import S3Refused
from objstore.core.bucket_replication.targets import (
    OBJSTORE,
    S3,
    SWIFT,
    TARGET_KINDS,
    ReplicationTarget,
    name_for_bucket,
)
from objstore.core.errors import DomainError
from objstore.core.events.targets import is_target_name
from objstore.core.info import ContainerInfo
from objstore.http.client.service_url import parse_url

_OF_ACCOUNT_MAX = 1000
"""The most targets that an account can add itself, which keeps it from filling the register."""
_TEXT_MAX = 1024


class DestinationRefused(DomainError):
    """A target or a bucket in it cannot be used. The message says why, and has no secret."""


def checked_target(target: ReplicationTarget) -> ReplicationTarget:
    """Returns a target in its normal form. One for a single bucket gets its name here. Raises DestinationRefused."""
    try:
        check_address(target)
        endpoint = str(parse_url(target.endpoint)).removesuffix("/")
    except ValueError as error:
        raise DestinationRefused(f"The target is not valid: {error}.") from None
    try:
        certificates = x509.load_pem_x509_certificates(target.authorities.encode()) if target.authorities else []
    except ValueError:
        raise DestinationRefused("The certificates are not in PEM format.") from None
    if max(map(len, (endpoint, target.access_key, target.secret, target.region, target.bucket))) > _TEXT_MAX:
        raise DestinationRefused(f"Each setting of a target can have at most {_TEXT_MAX} characters.")
    if not target.accounts or not all("_" in each and ":" not in each for each in target.accounts):
        raise DestinationRefused("A target needs accounts, which are named as in the storage URL, such as AUTH_test.")
    if target.kind not in TARGET_KINDS or "/" in target.bucket or not target.bucket.isprintable():
        raise DestinationRefused(f"The kind must be {S3} or {SWIFT}, and the name of a bucket must have no slash.")
    name = target.name or name_for_bucket(target.accounts[0], target.source_bucket, endpoint, target.bucket)
    if not is_target_name(name):
        raise DestinationRefused("The name of a target must consist of at most 64 letters, digits, _ and -.")
    authorities = "".join(each.public_bytes(Encoding.PEM).decode() for each in certificates)
    return replace(target, name=name, endpoint=endpoint, authorities=authorities)


def recognized(target: ReplicationTarget) -> ReplicationTarget:
    """Contacts an S3 endpoint, and returns the target with its real kind. Raises DestinationRefused."""
    if target.kind == SWIFT:
        return target
    try:
        s3 = s3_client(target)
        with closing(s3.account.session):
            return replace(target, kind=S3 if peer_facts(s3, "") is None else OBJSTORE)
    except ClientError as error:
        if isinstance(error, S3Refused) and error.code == "AccessDenied":
            return replace(target, kind=S3)  # Another store sees a ListBuckets, which the key need not be allowed.
        raise DestinationRefused(f"{target.endpoint} cannot be used: {str(error).removeprefix(': ')}") from None


def check_destination(target: ReplicationTarget, bucket: str, source: ContainerInfo) -> None:
    """Contacts a bucket. Raises DestinationRefused unless it can keep the versions and the locks of the source."""
    named = f"The bucket {bucket} at {target.endpoint}"
    try:
        with closing(open_target(target, bucket)) as opened:
            facts = opened.check()
    except ClientError as error:
        raise DestinationRefused(f"{named} cannot be used: {error}") from None
    if source.keeps_versions and not facts.is_versioned:
        raise DestinationRefused(f"{named} must have versioning enabled, because the source has.")
    if source.has_object_lock and not facts.has_object_lock:
        raise DestinationRefused(f"{named} must have object lock, because the source has.")


def put_target(targets: dict[str, ReplicationTarget], target: ReplicationTarget) -> None:
    """Adds or replaces a target, and applies it to the targets that it has approved. Raises DestinationRefused."""
    targets[target.name] = target
    if target.approved_by:
        if sum(each.accounts == target.accounts for each in targets.values()) > _OF_ACCOUNT_MAX:
            raise DestinationRefused(f"An account can have at most {_OF_ACCOUNT_MAX} targets. Remove some.")
        if target.approved_by not in targets:
            raise DestinationRefused("The operator has removed the target with this address.")
    for each in [each for each in targets.values() if each.approved_by == target.name]:
        if approves(target, each):
            targets[each.name] = within(target, each)
        else:
            del targets[each.name]


def remove_target(targets: dict[str, ReplicationTarget], name: str) -> None:
    """Removes a target, and those that it has approved."""
    for each in [each for each in targets.values() if name in (each.name, each.approved_by)]:
        del targets[each.name]


def approves(own: ReplicationTarget, wanted: ReplicationTarget) -> bool:
    """Returns whether a target of the operator lets an account use the same address with its own credentials."""
    is_same = own.endpoint == wanted.endpoint and own.kind != SWIFT
    return is_same and not own.source_bucket and own.is_offered_to(wanted.accounts[0], wanted.source_bucket)


def within(own: ReplicationTarget, wanted: ReplicationTarget) -> ReplicationTarget:
    """Returns an account's target with the certificates, options and limit of the target that approves it."""
    limit = min(filter(None, (own.bytes_per_s, wanted.bytes_per_s)), default=0)
    return replace(wanted, approved_by=own.name, authorities=own.authorities, options=own.options, bytes_per_s=limit)
