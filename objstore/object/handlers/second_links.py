"""Swift's X-Backend-Next-Part-Power, which only a server without a ring needs.

Such a server finds objects by the partition in the request, so it links what it writes into the next partition too. A
server with a ring moves its objects itself (storage/files/places.py).
"""

from collections.abc import Mapping
from functools import partial

from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.wire.object_change import next_part_power


def linking_ahead(context: ObjectContext, handlers: Mapping[str, Handler]) -> dict[str, Handler]:
    """Returns handlers of writes that obey the header."""
    return {method: partial(_write, context, handler) for method, handler in handlers.items()}


def _write(context: ObjectContext, handler: Handler, request: Request) -> Response:
    response = handler(request)
    if (power := next_part_power(request.header)) is not None:
        _, address = context.locate_for_change(request)
        if context.placement.part_power(address.policy_index) is None:
            context.threads.run(address.device, context.engine(address).link_ahead, address, power)
    return response
