"""Request coalescing: of concurrent calls with the same key, the first does the work and the rest share its result."""

from collections.abc import Callable

from objstore.runtime import green


class FlightAborted(Exception):
    """The green thread that made the shared call was killed, so the result is unknown."""


class SingleFlight[T]:
    """The calls in flight, by key. The green threads of one process share an instance."""

    def __init__(self) -> None:
        self._in_flight: dict[str, green.Future] = {}

    def run(self, key: str, ask: Callable[[], T]) -> T:
        """Returns the result of ask() or raises its error. Joins a call that is already in flight for the same key.

        Raises FlightAborted if the green thread that made that call is killed.
        """
        in_flight = self._in_flight.get(key)
        if in_flight is not None:
            found: T = in_flight.wait()
            return found
        self._in_flight[key] = future = green.Future()
        try:
            result = ask()
        except BaseException as error:
            # Killing this green thread must not kill the waiters too.
            future.fail(error if isinstance(error, Exception) else FlightAborted(key))
            raise
        finally:
            del self._in_flight[key]
        future.set(result)
        return result
