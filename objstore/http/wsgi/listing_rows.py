"""Passes the rows of a container listing through the pipeline without serializing them.

Filters change rows, and the S3 API reads them. Writing JSON only for the next filter to parse it would cost more than
all other work on a page. A caller that wants rows sets environ.ACCEPTS_ROWS and may then get a ListingRows as the body.
To any other reader, that body is JSON.
"""

import json
from collections.abc import Iterator
from typing import Any

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.subrequest import SubResponse

LISTING_BYTES_MAX = 256 << 20
Row = dict[str, Any]


class ListingRows:
    """A listing body that holds parsed rows. Its response has no Content-Length."""

    __slots__ = ("rows",)

    def __init__(self, rows: list[Row]) -> None:
        self.rows = rows

    def __iter__(self) -> Iterator[bytes]:
        yield json.dumps(self.rows).encode()


def is_json_listing(answer: SubResponse) -> bool:
    return answer.status == HTTPStatus.OK and answer.headers.get("content-type", "").startswith("application/json")


def rows_of(answer: SubResponse) -> list[Row]:
    """Returns the rows of a JSON listing response. Raises ValueError or BodyTooLarge."""
    if isinstance(answer.body, ListingRows):
        return answer.body.rows
    found: list[Row] = json.loads(answer.read(LISTING_BYTES_MAX))
    return found
