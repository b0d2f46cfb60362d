"""The handler of CHECK, with the operations that every storage server has. See doc/formats/check.md."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.core.errors import BadRequest
from objstore.core.wire.check import (
    CHECK,
    PAGE_ITEMS_MAX,
    REQUEST_BYTES_MAX,
    CheckOperation,
    decode_request,
    encode_result,
)
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response
from objstore.runtime.clock import Clock
from objstore.runtime.disk.devices import Devices
from objstore.storage.drive_space import space_page

BUDGET_S = 2.0
"""The time after which an operation on many items returns the results that it has."""


@dataclass(frozen=True, slots=True)
class CheckHandler:
    """Dispatches the operations. Each takes the drive's name, and its arguments by keyword.

    read: Calls a function in a thread of the named drive.
    operations: The operations of this kind of server.
    about: What a ping returns besides the drive's path and the time.
    """

    devices: Devices
    clock: Clock
    read: Callable[[str, Callable[[], Any]], Any]
    operations: Mapping[CheckOperation, Callable[..., object]]
    about: Mapping[str, object] = frozendict()

    def __call__(self, request: Request) -> Response:
        """Raises BadRequest, DeviceUnavailable or the errors of the operation."""
        device = request.backend_path(2, 2).device
        operation, arguments = decode_request(request.body.read(REQUEST_BYTES_MAX))
        common: dict[CheckOperation, Callable[..., object]] = {
            CheckOperation.PING: self._ping,
            CheckOperation.SPACE: self._space,
        }
        function = common.get(operation) or self.operations.get(operation)
        if function is None:
            raise BadRequest(f"This server has no {CHECK} operation {operation}.")
        try:
            inspect.signature(function).bind(device, **arguments)
        except TypeError as error:
            raise BadRequest(f"{CHECK} {operation}: {error}") from None
        self.devices.path(device)
        return Response(HTTPStatus.OK, {"content-type": JSON}, encode_result(function(device, **arguments)))

    def _ping(self, device: str) -> object:
        return {"path": self.devices.path(device), "now_s": self.clock.now().seconds, **self.about}

    def _space(self, device: str, policies: Sequence[int], first: Sequence[str], limit: int, grace_s: float) -> object:
        path = self.devices.path(device)
        old_s = self.clock.now().seconds - grace_s if grace_s else float("inf")
        page = self.read(device, lambda: space_page(path, policies, first, page_size(limit), old_s))
        return [page.used_bytes, page.strays, page.following]


def page_size(limit: int) -> int:
    return max(1, min(limit, PAGE_ITEMS_MAX))
