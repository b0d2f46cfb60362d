"""BATCH: several HEADs and DELETEs of objects in one request. Pure.

    BATCH /device/partition                   the drive and partition of the first item
    Name: value                               headers that apply to every item

    [[method, path, {name: value}], ...]      JSON; path is /device/partition/account/container/object,
                                              percent-encoded; the item's own headers have lower-case names

    200

    [[status, {name: value}], ...]            JSON, in the same order: each item's own response, without a body

The items are executed independently, some of them concurrently, and the failure of one implies nothing about the
others. backend/peers/batch_client.py sends the request and object/handlers/batch.py handles it.
"""

import json
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from objstore.core.errors import BadRequest

METHOD = "BATCH"
METHODS = ("HEAD", "DELETE")
REQUESTS_AT_MOST = 64
REQUEST_BYTES = 1 << 20
"""This exceeds the longest request: 64 object and container names with every byte escaped."""
RESPONSE_BYTES = 1 << 23
"""This exceeds the longest expected response: 64 objects with the most metadata that a client may set, escaped."""
_NAME = re.compile(r"[!#$%&'*+\-.^_`|~0-9a-z]+")
_VALUE = re.compile(r"[^\0-\x1f\x7f\u0100-\U0010ffff]*")
_PATH = re.compile(r"/[\x21-\x7e]+")
_EXPECTED = "expected a JSON list of [method, path, headers]"


class BatchItem(NamedTuple):
    """One request. Header names are in lower case, and values are WSGI strings."""

    method: str
    path: str
    headers: Mapping[str, str]


class BatchItemResponse(NamedTuple):
    """One response. Header names are in lower case."""

    status: int
    headers: dict[str, str]


def encode_request(items: Sequence[BatchItem]) -> bytes:
    return json.dumps(items, separators=(",", ":")).encode()


def parse_request(body: bytes) -> list[BatchItem]:
    """Parses a request body. Raises BadRequest, in which case no item is executed."""
    try:
        items = [BatchItem(*row) for row in json.loads(body)]
    except ValueError, TypeError, RecursionError:
        raise BadRequest(_EXPECTED) from None
    if not 0 < len(items) <= REQUESTS_AT_MOST:
        raise BadRequest(f"{len(items)} requests; expected 1 to {REQUESTS_AT_MOST}")
    for item in items:
        if not (isinstance(item.method, str) and isinstance(item.path, str) and isinstance(item.headers, dict)):
            raise BadRequest(f"{item!r:.200}: {_EXPECTED}")
        if item.method not in METHODS:
            raise BadRequest(f"{item.method[:40]!r} in a batch; expected one of {', '.join(METHODS)}")
        if not _PATH.fullmatch(item.path):
            raise BadRequest(f"{item.path[:80]!r} is not a percent-encoded path")
        for name, value in item.headers.items():
            if not _NAME.fullmatch(name) or not isinstance(value, str) or not _VALUE.fullmatch(value):
                raise BadRequest(f"{name!r:.80}: {value!r:.80} is not a valid header")
    return items


def encode_response(answers: Sequence[BatchItemResponse]) -> bytes:
    return json.dumps(answers, separators=(",", ":")).encode()


def parse_response(body: bytes, count: int) -> list[BatchItemResponse]:
    """Parses the response to `count` requests. Raises ValueError if it is invalid."""
    try:
        responses = [BatchItemResponse(*row) for row in json.loads(body)]
    except (TypeError, RecursionError) as error:
        raise ValueError(f"not a list of [status, headers]: {error}") from None
    if len(responses) != count:
        raise ValueError(f"{len(responses)} responses to {count} requests")
    for each in responses:
        if type(each.status) is not int or not 200 <= each.status <= 599 or not isinstance(each.headers, dict):
            raise ValueError(f"{each!r:.200} is not a valid response")
        if not all(isinstance(value, str) for value in each.headers.values()):
            raise ValueError(f"{each.headers!r:.200} are not valid headers")
    return responses
