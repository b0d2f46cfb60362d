"""The condition of a PUT that may create an object freely, but overwrite one only after a check."""

from collections.abc import Callable
from functools import partial

from objstore.core.timestamp import Timestamp
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.hooks import OverwriteCondition
from objstore.http.wsgi.response import Response
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.terms import Check
from objstore.proxy.adapter.unversioned_writes import NOT_WRITTEN


def guard_overwrite(put: ObjectRequest, check: Check, check_in_doubt: Callable[[Timestamp], None]) -> None:
    """Makes a PUT a conditional write, which overwrites only the state that existed when check() was called.

    The checks are those of OverwriteCondition. They may run several times, and raise OperationRefused.
    """
    put.environ[keys.CONDITION] = OverwriteCondition(
        partial(_refusal, check), lambda stamp: _refusal(partial(check_in_doubt, stamp))
    )


def _refusal(check: Check) -> Response | None:
    try:
        check()
    except OperationRefused as refused:
        refused.response.headers[NOT_WRITTEN] = "true"  # The proxy then releases a body in a storage class.
        return refused.response
    return None
