"""The queue entries that ask whether the parts of a multipart upload are still needed (core/uploads.py).

The object service decides that, and queues the parts themselves (proxy/object_layer/parts.py). The expirer reaches it
through a second pipeline, because its other requests must not pass that filter.
"""

import logging
from typing import Protocol

from objstore.core.uploads import bucket_of, parse_release
from objstore.core.wire.expiry_queue import ExpiryTask
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.request import ObjectRequest, as_call

FILTERS = ("versioned_writes", "symlink")
_log = logging.getLogger("objstore.object.expirer")


class _Service(Protocol):
    def release_parts(self, request: ObjectRequest, key: str, upload: str) -> SubResponse: ...


def is_release(task: ExpiryTask) -> bool:
    return task.is_unconditional and bucket_of(task.container) is not None and parse_release(task.obj) is not None


class PartReleases:
    """The pipeline of `client` has the FILTERS."""

    def __init__(self, client: InternalClient) -> None:
        self._client = client

    def release(self, task: ExpiryTask) -> bool:
        """Has the parts queued unless they are needed. Returns False if that must be tried again."""
        bucket, named = bucket_of(task.container), parse_release(task.obj)
        assert named is not None

        def call(service: _Service, request: ObjectRequest) -> SubResponse:
            return service.release_parts(request, *named)

        response = self._client.request("HEAD", f"/v1/{task.account}/{bucket}", facts=as_call(call))
        response.discard()
        if not response.is_success:
            _log.warning(
                "account=%r bucket=%r upload=%s status=%d: cannot tell whether the parts are needed; will retry",
                task.account, bucket, named[1], response.status,
            )  # fmt: skip
        return response.is_success
