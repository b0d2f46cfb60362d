"""Bucket policies: PutBucketPolicy, GetBucketPolicy, DeleteBucketPolicy and GetBucketPolicyStatus."""

from collections.abc import Callable

from objstore.core.errors import BadRequest
from objstore.core.long_values import joined
from objstore.http.s3_documents import document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.bucket_access import BLOCK_PUBLIC_POLICY, POLICY, POLICY_IDS
from objstore.proxy.authz.iam.bindings import PrincipalBinder
from objstore.proxy.authz.iam.directory import USER
from objstore.proxy.authz.iam.service import IDENTITIES, IdentitiesUnavailable, IdentityService
from objstore.proxy.authz.policy.actions import READ
from objstore.proxy.authz.policy.document import POLICY_BYTES_MAX, AccessPolicy
from objstore.proxy.authz.policy.validation import read_policy
from objstore.proxy.authz.s3_acl import ALL_USERS, Grant, Grants, has_swift_only_readers
from objstore.proxy.s3.access.acls import bucket_grants
from objstore.proxy.s3.access.settings import access_of, authorized_info, pieces_of, store_text
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.storage_classes import with_policy
from objstore.proxy.s3.sharing import require_name

_USER_WITHOUT_ACCOUNT = "arn:aws:iam:::user/"


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    body = call.body()
    if len(body) > POLICY_BYTES_MAX:
        raise S3Error("MalformedPolicy", f"The policy exceeds the limit of {POLICY_BYTES_MAX} bytes.")
    try:
        text = body.decode()
        policy = read_policy(text, call.bucket, with_policy(call.environ))
    except UnicodeDecodeError:
        raise S3Error("MalformedPolicy", "The policy is not valid UTF-8.") from None
    except BadRequest as error:
        raise S3Error("MalformedPolicy", error.reason) from None
    _check_denied_accounts(call, policy)
    _check_users_without_account(call, text, policy)
    if policy.is_public and BLOCK_PUBLIC_POLICY in access_of(call, info).blocks:
        raise S3Error("AccessDenied", "Public policies are blocked in this bucket.")
    bindings = _with_binder(call, lambda binder: binder.bindings(text)) or ""
    require_name(call, [name for each in policy.statements if each.allows for name in each.principals])
    store_text(call, POLICY, text, info, beside=pieces_of(POLICY_IDS, bindings))
    return Response(HTTPStatus.NO_CONTENT)


def _with_binder(call: S3Call, use: Callable[[PrincipalBinder], str]) -> str | None:
    """Returns the function's result, or None in a pipeline without identities. Raises S3Error."""
    identities: IdentityService | None = call.environ.get(IDENTITIES)
    try:
        return None if identities is None else use(PrincipalBinder(identities))
    except BadRequest as error:
        raise S3Error("MalformedPolicy", error.reason) from None
    except UserDirectoryUnavailable:
        raise S3Error("ServiceUnavailable", "The policy's principals could not be looked up. Try again.") from None


def _check_denied_accounts(call: S3Call, policy: AccessPolicy) -> None:
    """Raises S3Error for a Deny that uses an account's Swift name, such as AUTH_test, which matches no user."""
    prefix = call.account.removesuffix(call.owner)
    for statement in policy.statements:
        for name in sorted(statement.principals) if prefix and not statement.allows else ():
            if name.startswith(prefix):
                why = f"Invalid principal in policy: {name[:128]}. Write the account without {prefix}."
                raise S3Error("MalformedPolicy", why)


def _check_users_without_account(call: S3Call, text: str, policy: AccessPolicy) -> None:
    """Raises S3Error for the principal arn:aws:iam:::user/NAME if the bucket's account has an IAM user of that name.

    Identity policies name their account's users in this way. In a bucket policy it means the account NAME, as in Ceph.
    """
    identities: IdentityService | None = call.environ.get(IDENTITIES)
    principals = {name for statement in policy.statements for name in statement.principals}
    names = sorted(name for name in principals if f'"{_USER_WITHOUT_ACCOUNT}{name}"' in text)
    try:
        directory = identities.directory(call.owner) if names and identities is not None else None
    except IdentitiesUnavailable:
        raise S3Error("ServiceUnavailable", "The account's IAM users could not be read. Try again.") from None
    for name in names:
        if directory is not None and name.rpartition("/")[2].lower() in directory.users:
            why = f"Ambiguous principal in policy: {_USER_WITHOUT_ACCOUNT}{name[:128]}. For the IAM user, write"
            raise S3Error("MalformedPolicy", f"{why} {directory.arn(USER, name[:128])}.")


def get(call: S3Call) -> Response:
    sysmeta = authorized_info(call).sysmeta
    try:
        text, bindings = joined(POLICY, sysmeta), joined(POLICY_IDS, sysmeta) or ""
    except ValueError:
        raise S3Error("InternalError", "The stored policy is damaged. Upload it again or delete it.") from None
    if text is None:
        raise _no_policy(call)
    shown = _with_binder(call, lambda binder: binder.shown(text, bindings)) or text
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, shown.encode())


def _no_policy(call: S3Call) -> S3Error:
    return S3Error("NoSuchBucketPolicy", fields={"BucketName": call.bucket})


def delete(call: S3Call) -> Response:
    info = authorized_info(call)
    if POLICY in info.sysmeta:
        store_text(call, POLICY, "", info)
    return Response(HTTPStatus.NO_CONTENT)


def status(call: S3Call) -> Response:
    """Reports whether the policy or the ACL makes the bucket public. As in AWS, a missing policy is an error."""
    info = authorized_info(call)
    access = access_of(call, info)
    if access.policy is None and not call.settings.minio.has_status_without_policy:
        raise _no_policy(call)
    grants = bucket_grants(call, info)
    if has_swift_only_readers(info.read_acl):  # S3's ACL cannot show that anyone may read the objects.
        grants = Grants(grants.owner, (Grant(READ, ALL_USERS),))
    is_public = any(each is not None and each.is_public for each in (access.policy, access.effective(grants)))
    return Response(
        HTTPStatus.OK, {"content-type": "application/xml"}, document("PolicyStatus", [("IsPublic", is_public)])
    )


OPERATIONS = {
    ("PUT", "bucket", "policy"): put,
    ("GET", "bucket", "policy"): get,
    ("DELETE", "bucket", "policy"): delete,
    ("GET", "bucket", "policyStatus"): status,
}
