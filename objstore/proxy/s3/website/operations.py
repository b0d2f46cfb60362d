"""PutBucketWebsite, GetBucketWebsite and DeleteBucketWebsite."""

import re
from collections.abc import Mapping
from functools import lru_cache

from objstore.core.long_values import joined, piece_names
from objstore.http.server.gateways import url_scheme
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access.settings import authorized_info, store_text
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.sharing import require_name
from objstore.proxy.s3.website.configuration import URL_HEADER, WebsiteConfiguration
from objstore.proxy.s3.website.hosts import website_host

STORED = "objstore-website"
_DOCUMENT_BYTES_MAX = 128 << 10
_find_port = re.compile(r":[0-9]+\Z").search


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    if not call.settings.website_domain:
        why = "This store serves no websites. Its operator can enable them with website_domain in [filter:s3api]."
        raise S3Error("NotImplemented", why)
    configuration = WebsiteConfiguration.parse(call.body(_DOCUMENT_BYTES_MAX))
    require_name(call, ["*"])  # Visitors name no account, so they find the bucket only by its cluster-wide name.
    store_text(call, STORED, configuration.render().decode(), info)
    return Response(HTTPStatus.OK)


def get(call: S3Call) -> Response:
    configuration = stored_website(call.bucket, authorized_info(call).sysmeta)
    headers = {"content-type": "application/xml"}
    if call.settings.website_domain:
        host, port = website_host(call.bucket, call.settings.website_domain), _find_port(call.header("host") or "")
        headers[URL_HEADER] = f"{url_scheme(call.environ)}://{host}{port[0] if port else ''}/"
    return Response(HTTPStatus.OK, headers, configuration.render())


def delete(call: S3Call) -> Response:
    info = authorized_info(call)
    if STORED in info.sysmeta:
        store_text(call, STORED, "", info)
    return Response(HTTPStatus.NO_CONTENT)


def stored_website(bucket: str, sysmeta: Mapping[str, str]) -> WebsiteConfiguration:
    """Returns the configuration in a bucket's system metadata. Raises S3Error if there is none."""
    first = sysmeta.get(STORED)
    if not first:
        raise S3Error("NoSuchWebsiteConfiguration", fields={"BucketName": bucket})
    try:
        return _loaded(tuple([(name, sysmeta.get(name, "")) for name in piece_names(STORED, first)]))
    except ValueError, S3Error:
        raise S3Error("InternalError", "The stored website configuration cannot be read. Set it again.") from None


@lru_cache(maxsize=256)
def _loaded(pieces: tuple[tuple[str, str], ...]) -> WebsiteConfiguration:
    """Parses a configuration once, because every request of a visitor needs it."""
    return WebsiteConfiguration.parse((joined(STORED, dict(pieces)) or "").encode())


OPERATIONS = {
    ("PUT", "bucket", "website"): put,
    ("GET", "bucket", "website"): get,
    ("DELETE", "bucket", "website"): delete,
}
