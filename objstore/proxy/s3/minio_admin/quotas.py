"""The quotas of the buckets in the caller's account, which the filter container_quotas enforces."""

from objstore.core.names import wsgi_of
from objstore.core.quota import is_settable, limit_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities, subrequest
from objstore.http.wsgi.environ import OWNER
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.minio_admin.call import AdminCall, AdminRoute
from objstore.proxy.s3.minio_admin.messages import AdminRefused, invalid, json_response, not_implemented
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import is_bucket_name

_QUOTA = "x-container-meta-quota-bytes"


def _bucket(call: AdminCall) -> str:
    bucket = call.parameter("bucket")
    call.authorize(bucket=bucket)
    if not is_bucket_name(bucket):
        raise _no_bucket()
    return bucket


def _send(call: AdminCall, method: str, bucket: str, headers: dict[str, str]) -> dict[str, str]:
    """Sends a request for a bucket with the system's permissions, and returns the headers of the response."""
    path, body = wsgi_of(f"/v1/{call.caller.account}/{bucket}"), b"" if method == "POST" else None
    child = subrequest.child_environ(
        call.environ, method, path, source="S3", headers=headers, body=body, authorized=True
    )
    response = subrequest.call(call.app, child | {OWNER: True})
    response.discard()
    if response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
        raise _no_bucket()
    if not response.is_success:
        status = response.status if response.status < HTTPStatus.INTERNAL_SERVER_ERROR else None
        raise invalid(f"The bucket refuses this with the status {status}.") if status else S3Error("ServiceUnavailable")
    return response.headers


def _no_bucket() -> AdminRefused:
    return AdminRefused("NoSuchBucket", "The caller's account has no bucket of this name.", HTTPStatus.NOT_FOUND)


def _set(call: AdminCall) -> Response:
    """Sets a quota, or removes it if it is 0. `mc` sends it as `quota`, and newer clients as `size`."""
    bucket, fields = _bucket(call), call.fields(call.body)
    size_bytes, older = fields.get("size", int, 0), fields.get("quota", int, 0)
    size_bytes = size_bytes or older
    if fields.text("quotatype") not in ("", "hard") or not is_settable(str(size_bytes)):
        raise invalid("A quota must have the type hard, and a size of 0 to 10^18 - 1 bytes.")
    fields.check_all_read()
    if size_bytes and not capabilities.is_registered("container_quotas"):
        raise not_implemented("Quotas need the filter container_quotas in the proxy's pipeline.")
    _send(call, "POST", bucket, {_QUOTA: str(size_bytes or "")})
    return Response(HTTPStatus.OK)


def _get(call: AdminCall) -> Response:
    size_bytes = limit_of(_send(call, "HEAD", _bucket(call), {}), _QUOTA) or 0
    fields = {"quota": size_bytes, "size": size_bytes, "rate": 0, "requests": 0}
    return json_response({**fields, "quotatype": "hard"} if size_bytes else fields)


ROUTES = {
    ("PUT", "set-bucket-quota"): AdminRoute("admin:SetBucketQuota", _set, authorizes=True),
    ("GET", "get-bucket-quota"): AdminRoute("admin:GetBucketQuota", _get, authorizes=True),
}
