"""Translates a request for BUCKET_segments into the requests for BUCKET whose Denies apply to it."""

from collections.abc import Iterator
from dataclasses import replace

from objstore.core.info import ContainerInfo
from objstore.core.names import wsgi_of
from objstore.core.segment_names import keys_before, possible_keys
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request_notes import REQUEST_NOTES
from objstore.proxy.authz.operation import GrantedBy, KeyCoverage, Permission
from objstore.proxy.authz.request_parser import operation_of

_OF_VERSIONS = {"s3:GetObject": "s3:GetObjectVersion", "s3:DeleteObject": "s3:DeleteObjectVersion"}
_LARGE_OBJECT_FILTERS = ("SLO", "DLO")


def requests_for_bucket(environ: Environ, bucket: str, info: ContainerInfo) -> Iterator[Environ]:
    """Yields the request as one for the bucket, or as one for each key that its segments may belong to."""
    operation = operation_of(environ)
    if operation.key is None:
        yield request_for_key(environ, bucket, info, None, operation.extent)
        return
    name = operation.key
    if operation.extent is KeyCoverage.PREFIX:
        yield request_for_key(environ, bucket, info, name, KeyCoverage.PREFIX)
        # Any name can follow the prefix, so its segments may belong to each key that precedes one of its slashes.
        yield from (request_for_key(environ, bucket, info, key, KeyCoverage.KEY) for key in keys_before(name))
    else:
        yield from (request_for_key(environ, bucket, info, key, operation.extent) for key in possible_keys(name))


def request_for_key(
    environ: Environ, bucket: str, info: ContainerInfo, key: str | None, extent: KeyCoverage
) -> Environ:
    """Returns the request with the same operation on another key. It serves only to evaluate policies."""
    operation = operation_of(environ)
    permissions = operation.permissions
    is_joined = operation.method != "DELETE" and environ.get(keys.SOURCE) in _LARGE_OBJECT_FILTERS
    if info.has_versions and not is_joined:
        # The segment may be that of a noncurrent version, and its deletion is permanent.
        further = (_OF_VERSIONS[each.action] for each in permissions if each.action in _OF_VERSIONS)
        permissions += tuple(Permission(action, GrantedBy.DEFAULT) for action in further)
    path = f"/v1/{operation.account}/{bucket}" + ("" if key is None else f"/{key}")
    request = {name: value for name, value in environ.items() if name != REQUEST_NOTES}
    request["PATH_INFO"] = wsgi_of(path)
    request[keys.OPERATION] = replace(operation, bucket=bucket, key=key, permissions=permissions, extent=extent)
    return request
