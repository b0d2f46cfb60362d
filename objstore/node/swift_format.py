"""Converts native buckets to Swift's format of versions for `objstore engine`, with a proxy inside the command.

That proxy needs no login, so it reaches every account. It has the encryption filters of the node's own proxy.
"""

import html
import json
import re
from collections.abc import Callable, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import Any

from objstore.admin.native_buckets import NativeBucket, NativeBucketsRemain
from objstore.cluster.local.identity import identity_of
from objstore.config.cluster import load_cluster
from objstore.config.inifile import IniFile
from objstore.core.format_conversion import CONVERT, NATIVE, STATE, SWIFT
from objstore.http.client.peer_identity import calling_as
from objstore.http.wsgi.internal_client import InternalClient
from objstore.node.assembly import internal_pipeline
from objstore.runtime import green
from objstore.runtime.process import shutdown

_FILTERS = ("versioned_writes", "symlink")
_RETRY_PAUSES_S = (1.0, 2.0, 3.0, 4.0)
_RESPONSE_BYTES_MAX = 1 << 16


def convert_to_swift(etc: Path, buckets: Sequence[NativeBucket], on_bucket: Callable[[NativeBucket], None]) -> None:
    """Converts the buckets in turn, and calls on_bucket() before each. Raises NativeBucketsRemain or ConfigError."""
    with calling_as(identity_of(load_cluster(etc))), shutdown.collecting() as hooks:
        try:
            app = internal_pipeline(IniFile(etc, {}), etc, filters=_FILTERS, decrypts=True)
            client = InternalClient(app, "objstore engine")
            for bucket in buckets:
                on_bucket(bucket)
                _convert(client, bucket)
        finally:
            shutdown.run(hooks)


def _convert(client: InternalClient, bucket: NativeBucket) -> None:
    """A conversion cannot be reversed before its end, so one to the native format is completed first."""
    report = _step(client, bucket, STATE)
    while wanted := report.get("converting_to") or (SWIFT if report.get("format") == NATIVE else ""):
        report = _step(client, bucket, wanted)


def _step(client: InternalClient, bucket: NativeBucket, wanted: str) -> dict[str, Any]:
    """Returns the state after one request, which is empty if the bucket has been deleted."""
    pauses_s = iter(_RETRY_PAUSES_S)
    while True:
        response = client.request("POST", f"/v1/{bucket.account}/{bucket.name}", query=f"{CONVERT}={wanted}")
        body = response.read(_RESPONSE_BYTES_MAX)
        if response.is_success or response.status == HTTPStatus.NOT_FOUND:
            return dict(json.loads(body)) if response.is_success else {}
        if response.status != HTTPStatus.SERVICE_UNAVAILABLE or (pause_s := next(pauses_s, None)) is None:
            reason = " ".join(html.unescape(re.sub(r"<[^>]*>", " ", body.decode(errors="replace"))).split())
            raise NativeBucketsRemain(
                f"the bucket {bucket} could not be converted to Swift's format (status {response.status}: {reason}); "
                "repeat this command when that is resolved"
            )
        green.sleep(pause_s)
