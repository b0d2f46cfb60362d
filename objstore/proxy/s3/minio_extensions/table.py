"""The headers and query parameters with which MinIO extends S3. Each works, or gets 501.

MinIO's clients report success if a store ignores one of them. Every name that begins with x-minio- is therefore refused
unless the tables here have an operation for it.
"""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from objstore.core.http.headers import environ_key, header_name
from objstore.core.memo import by_name
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.minio_extensions import listed_metadata, purge, snowball
from objstore.proxy.s3.protocol.errors import not_implemented

_Operation = Callable[[S3Call], Response]
_Route = tuple[str, str, str]
_PREFIX = "x-minio-"


class MinioExtension(NamedTuple):
    """What a header or a parameter requests.

    feature: Its name in the message of a refusal.
    operations: The operation that replaces the ordinary one of each route.
    is_harmless: Whether the other routes may ignore it. Otherwise they refuse the request.
    level: The level at which a parameter has this meaning. Elsewhere, an application may use its name.
    """

    feature: str
    operations: Mapping[_Route, _Operation] = frozendict()
    is_harmless: bool = False
    level: str = "bucket"


HEADERS = {
    purge.HEADER: MinioExtension(
        "a forced deletion in this operation",
        {("DELETE", "object", ""): purge.purge_key, ("DELETE", "bucket", ""): purge.purge_bucket},
    ),
    snowball.HEADER: MinioExtension("extracting an archive", snowball.OPERATIONS, is_harmless=True),
    "x-minio-extract": MinioExtension("reading the files inside a ZIP archive"),
    "x-minio-force-create": MinioExtension("creating a bucket again over an existing one"),
    "x-minio-fanout-list": MinioExtension("storing one upload under several keys"),
    # This concerns MinIO's forwarding of reads to a replication target. No read is forwarded here.
    "x-minio-source-proxy-request": MinioExtension("proxied reads", is_harmless=True),
}
PARAMETERS = {
    listed_metadata.PARAMETER: MinioExtension(
        "metadata=true, except in listings of objects and of versions",
        {
            ("GET", "bucket", ""): listed_metadata.list_objects,
            ("GET", "bucket", "versions"): listed_metadata.list_versions,
        },
    ),
    "lambdaArn": MinioExtension("object lambdas", level="object"),
    "minio-inventory": MinioExtension("inventories"),
    "qos": MinioExtension("MinIO's rate limits; see objstore limit"),
    "qos-metrics": MinioExtension("MinIO's rate limits; see objstore limit"),
    "replication-check": MinioExtension("checking the credentials of replication; see objstore replicate status"),
    "replication-reset-cancel": MinioExtension("cancelling the resynchronization of a bucket"),
    # mc sends this with every GetBucketLifecycleConfiguration, and the time is optional in the response.
    "withUpdatedAt": MinioExtension("the time of a configuration", is_harmless=True),
}


def extended_operation(environ: Environ, route: _Route, query: Mapping[str, str]) -> _Operation | None:
    """Returns the operation that an extension in the request selects, or None for the ordinary one. Raises S3Error."""
    selected = None
    for key in filter(_is_header, environ):
        if environ[key].lower() not in ("", "false"):
            selected = _operation(HEADERS, header_name(key), route) or selected
    for name in filter(_is_parameter, query):
        if query[name].lower() != "false" and (name not in PARAMETERS or PARAMETERS[name].level == route[1]):
            selected = _operation(PARAMETERS, name, route) or selected
    return selected


def _operation(table: Mapping[str, MinioExtension], name: str, route: _Route) -> _Operation | None:
    extension = table.get(name) or MinioExtension(f"MinIO's extension {name[:80]}")
    if route not in extension.operations and not extension.is_harmless:
        raise not_implemented(extension.feature, name[:80] if table is HEADERS else "")
    return extension.operations.get(route)


@by_name
def _is_header(key: str) -> bool:
    return key.startswith(environ_key(_PREFIX)) or key in map(environ_key, HEADERS)


@by_name
def _is_parameter(name: str) -> bool:
    return name in PARAMETERS or name.lower().startswith(_PREFIX)
