"""Asks the cluster whether it would refuse a part of a recursive deletion (proxy/s3/operations/removal_check.py)."""

import json
from collections.abc import Sequence

from objstore.client.account import Account
from objstore.client.exchange import BytesBody
from objstore.client.s3 import refusal_in
from objstore.http.status import HTTPStatus, is_success

_QUERY = {"s3": "removalCheck", "method": "PUT"}
_REFUSALS = (HTTPStatus.FORBIDDEN, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.CONFLICT)


def check_removal(
    account: Account,
    bucket: str,
    prefix: str = "",
    *,
    keys: Sequence[str] = (),
    of_versions: bool = False,
    with_segments: bool = False,
) -> None:
    """Raises ClientError with the cause if the deletion of the keys and of all below the prefix would be refused.

    prefix: "" stands for the bucket itself with its contents.
    of_versions: The deletion removes each version, and not only the current objects.
    with_segments: It also removes the segments of static large objects.
    """
    if "removal_check" not in account.info:  # The commands also work with Swift.
        return
    wanted = {
        "bucket": not prefix,
        "versions": of_versions,
        "keys": list(keys),
        "prefix": prefix,
        "segments": with_segments,
    }
    while True:
        body = BytesBody(json.dumps(wanted).encode())
        response = account.session.request("POST", f"/{bucket}", query=_QUERY, body=body, also=_REFUSALS)
        if not is_success(response.status):
            raise refusal_in(bucket, response)
        if not (marker := json.loads(response.body)["marker"]):
            return
        wanted |= {"keys": [], "marker": marker}
