"""The Get, Put and Delete operations for the tags of objects and buckets."""

from collections.abc import Mapping

from objstore.core.imported_ids import shown_in
from objstore.core.info import ContainerInfo
from objstore.core.long_values import joined
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.operation import tag_values
from objstore.proxy.s3.access.settings import authorized_info, store_text
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import VERSION_ID, S3Call, WriteGuard
from objstore.proxy.s3.object_changes import change_object, head_object
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.tags import BUCKET_TAGS_MAX, OBJECT_TAGS_MAX, OF_BUCKET, Tags

_XML = {"content-type": "application/xml"}


def object_tags(call: S3Call) -> tuple[Tags, Mapping[str, str]]:
    """Returns the object's tags and its headers. Raises S3Error."""
    headers = head_object(call)
    return tags.load(headers), headers


def read_object(call: S3Call) -> Response:
    found, headers = object_tags(call)
    return Response(HTTPStatus.OK, _XML | _version(headers), tags.render_tags(found))


def write_object(call: S3Call) -> Response:
    headers = replace_object_tags(call, tags.of_document(call.body(), OBJECT_TAGS_MAX))
    return Response(HTTPStatus.OK, _version(headers))


def delete_object(call: S3Call) -> Response:
    return Response(HTTPStatus.NO_CONTENT, _version(_change_object(call, {})))


def replace_object_tags(call: S3Call, wanted: Tags, condition: WriteGuard | None = None) -> Mapping[str, str]:
    """Replaces the object's tags and returns its previous headers. Raises S3Error."""
    amend(call.environ, tag_values(wanted.items()))
    return _change_object(call, wanted, condition)


def _change_object(call: S3Call, wanted: Tags, condition: WriteGuard | None = None) -> Mapping[str, str]:
    headers: Mapping[str, str] = head_object(call)

    def changes(found: Mapping[str, str]) -> Mapping[str, str]:
        nonlocal headers
        headers = found  # A repeated attempt may change another version.
        return tags.stored(wanted, found)

    response = change_object(call, headers, changes, condition=condition)
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return headers


def _version(headers: Mapping[str, str]) -> dict[str, str]:
    return {"x-amz-version-id": shown_in(headers)} if VERSION_ID in headers else {}


def bucket_tags(call: S3Call) -> Tags | None:
    """Returns the bucket's tags, or None if it has none. Raises S3Error."""
    text = joined(OF_BUCKET, authorized_info(call).sysmeta)
    return None if text is None else tags.of_text(text)


def read_bucket(call: S3Call) -> Response:
    found = bucket_tags(call)
    if found is None:
        raise S3Error("NoSuchTagSet", fields={"BucketName": call.bucket})
    return Response(HTTPStatus.OK, _XML, tags.render_tags(found))


def write_bucket(call: S3Call) -> Response:
    info = authorized_info(call)
    _change_bucket(call, tags.of_document(call.body(), BUCKET_TAGS_MAX), info)
    return Response(HTTPStatus.OK)


def delete_bucket(call: S3Call) -> Response:
    replace_bucket_tags(call, {})
    return Response(HTTPStatus.NO_CONTENT)


def replace_bucket_tags(call: S3Call, wanted: Tags) -> None:
    """Replaces the bucket's tags. Raises S3Error."""
    _change_bucket(call, wanted, authorized_info(call))


def _change_bucket(call: S3Call, wanted: Tags, info: ContainerInfo) -> None:
    store_text(call, OF_BUCKET, tags.text(wanted), info)


OPERATIONS = {
    ("GET", "object", "tagging"): read_object,
    ("PUT", "object", "tagging"): write_object,
    ("DELETE", "object", "tagging"): delete_object,
    ("GET", "bucket", "tagging"): read_bucket,
    ("PUT", "bucket", "tagging"): write_bucket,
    ("DELETE", "bucket", "tagging"): delete_bucket,
}
