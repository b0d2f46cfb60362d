"""The errors that end an operation of the object layer."""

from objstore.core.errors import DomainError
from objstore.http.wsgi.response import Response, retry_needed


class OperationRefused(DomainError):
    """An operation ends with this error response."""

    def __init__(self, response: Response) -> None:
        super().__init__(response.status)
        self.response = response


class StoreUnavailable(OperationRefused):
    """Too few servers have responded to a step. `why` is a sentence for the client and the log."""

    def __init__(self, why: str) -> None:
        super().__init__(unavailable(why))
        self.args = (why,)


def unavailable(why: str) -> Response:
    return retry_needed(f"{why} Please try again.")


def contended() -> OperationRefused:
    return StoreUnavailable("Other requests are changing the object concurrently.")
