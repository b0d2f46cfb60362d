"""Makes the write of a setting depend on the value that the client has read (core/unchanged.py).

The check of a retention is atomic. Container servers have no conditional write, so a bucket's setting is checked
directly before it is stored.
"""

from collections.abc import Callable
from dataclasses import dataclass

from objstore.core.http.headers import environ_key
from objstore.core.unchanged import CHANGED, IF_SETTING, digest_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.conditions import EnvironEntries, Precondition
from objstore.proxy.s3.protocol.errors import S3Error

_Operation = Callable[[S3Call], Response]
_EXPECTED, _READER = environ_key(IF_SETTING), "objstore.s3.setting_reader"


def conditional(write: _Operation, read: _Operation) -> _Operation:
    """Returns `write` with the operation that condition_of() uses to read the present value."""

    def operation(call: S3Call) -> Response:
        if call.environ.get(_EXPECTED):
            call.environ[_READER] = read
        return write(call)

    return operation


def condition_of(call: S3Call) -> Precondition | None:
    return _UnchangedSetting(call) if _READER in call.environ else None


def check_unchanged(call: S3Call) -> None:
    """Raises S3Error if the request has a condition that fails."""
    if (condition := condition_of(call)) is not None:
        condition.judge({})


@dataclass(frozen=True, slots=True)
class _UnchangedSetting(Precondition):
    call: S3Call

    def judge(self, facts: EnvironEntries) -> None:
        try:
            body = self.call.environ[_READER](self.call).body
        except S3Error as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            body = None
        if digest_of(body) != self.call.environ[_EXPECTED]:
            raise S3Error("PreconditionFailed", CHANGED, {"Condition": IF_SETTING})
