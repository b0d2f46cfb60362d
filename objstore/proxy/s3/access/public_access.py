"""The Put, Get and Delete operations for a bucket's public access block and for its ownership controls."""

from objstore.http.s3_documents import document, text_in
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.bucket_access import BLOCK, BLOCKS, ENFORCED, NO_BLOCKS, OWNERSHIP, OWNERSHIPS
from objstore.proxy.s3.access.acls import bucket_grants
from objstore.proxy.s3.access.settings import authorized_info, store
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error

_XML = "application/xml"


def put_block(call: S3Call) -> Response:
    authorized_info(call)
    content = parsed(call.body(), "PublicAccessBlockConfiguration")
    values = {name: (text_in(content, name) or "false").lower() for name in BLOCKS}
    if not set(values.values()) <= {"true", "false"}:
        raise S3Error("MalformedXML")
    store(call, {BLOCK: ",".join(name for name in BLOCKS if values[name] == "true") or NO_BLOCKS})
    return Response(HTTPStatus.OK)


def get_block(call: S3Call) -> Response:
    stored = authorized_info(call).sysmeta.get(BLOCK)
    if not stored:
        raise S3Error("NoSuchPublicAccessBlockConfiguration", fields={"BucketName": call.bucket})
    blocks = stored.split(",")
    content = document("PublicAccessBlockConfiguration", [(name, name in blocks) for name in BLOCKS])
    return Response(HTTPStatus.OK, {"content-type": _XML}, content)


def delete_block(call: S3Call) -> Response:
    if authorized_info(call).sysmeta.get(BLOCK):
        store(call, {BLOCK: ""})
    return Response(HTTPStatus.NO_CONTENT)


def put_ownership(call: S3Call) -> Response:
    rules = parsed(call.body(), "OwnershipControls").findall("Rule")
    ownership = text_in(rules[0], "ObjectOwnership") if len(rules) == 1 else None
    if ownership not in OWNERSHIPS:
        raise S3Error("MalformedXML")
    amend(call.environ, {"s3:x-amz-object-ownership": (ownership,)})
    info = authorized_info(call)
    if ownership == ENFORCED and not bucket_grants(call, info).is_private:
        raise S3Error("InvalidBucketAclWithObjectOwnership")
    store(call, {OWNERSHIP: ownership})
    return Response(HTTPStatus.OK)


def get_ownership(call: S3Call) -> Response:
    stored = authorized_info(call).sysmeta.get(OWNERSHIP)
    if not stored:
        raise S3Error("OwnershipControlsNotFoundError", fields={"BucketName": call.bucket})
    content = document("OwnershipControls", [("Rule", [("ObjectOwnership", stored)])])
    return Response(HTTPStatus.OK, {"content-type": _XML}, content)


def delete_ownership(call: S3Call) -> Response:
    if authorized_info(call).sysmeta.get(OWNERSHIP):
        store(call, {OWNERSHIP: ""})
    return Response(HTTPStatus.NO_CONTENT)


OPERATIONS = {
    ("PUT", "bucket", "publicAccessBlock"): put_block,
    ("GET", "bucket", "publicAccessBlock"): get_block,
    ("DELETE", "bucket", "publicAccessBlock"): delete_block,
    ("PUT", "bucket", "ownershipControls"): put_ownership,
    ("GET", "bucket", "ownershipControls"): get_ownership,
    ("DELETE", "bucket", "ownershipControls"): delete_ownership,
}
