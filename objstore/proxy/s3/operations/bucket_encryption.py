"""PutBucketEncryption, GetBucketEncryption and DeleteBucketEncryption.

The encryption filter validates the configuration when it is stored, and applies it to the writes of both APIs.
"""

from objstore.core.encryption import (
    BUCKET_SYSMETA,
    ENCRYPTS_ALL,
    SSE_S3,
    BucketEncryption,
    ObjectEncryption,
)
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access.settings import authorized_info, store
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.encryption_document import NOT_FOUND, parse_configuration, render_configuration
from objstore.proxy.s3.protocol.errors import S3Error


def put(call: S3Call) -> Response:
    authorized_info(call)
    store(call, {BUCKET_SYSMETA: parse_configuration(call.body()).dump()})
    return Response(HTTPStatus.OK)


def get(call: S3Call) -> Response:
    response = call.subrequest("HEAD")
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    found = BucketEncryption.load(call.info(call.account, call.bucket, fresh=True).sysmeta.get(BUCKET_SYSMETA))
    if ENCRYPTS_ALL in response.headers and (found is None or found.default is None):
        found = BucketEncryption(ObjectEncryption(SSE_S3), blocked=found.blocked if found is not None else "")
    if found is None:
        raise S3Error(NOT_FOUND, fields={"BucketName": call.bucket})
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, render_configuration(found))


def delete(call: S3Call) -> Response:
    if BUCKET_SYSMETA in authorized_info(call).sysmeta:
        store(call, {BUCKET_SYSMETA: ""})
    return Response(HTTPStatus.NO_CONTENT)


OPERATIONS = {
    ("PUT", "bucket", "encryption"): put,
    ("GET", "bucket", "encryption"): get,
    ("DELETE", "bucket", "encryption"): delete,
}
