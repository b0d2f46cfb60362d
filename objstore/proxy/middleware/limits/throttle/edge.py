"""The wrapper around a proxy's pipeline that gives each request its Throttle, and delays refusals.

A client that repeats refused requests at once would cost as much as the worker can give. Each refusal is therefore
held back, for longer the more of them are held, which bounds their rate whatever the number of connections.
"""

import random
from collections.abc import Callable, Iterable
from typing import Any

from objstore.http.status import SLOW_DOWN_LINE
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, on_finish
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.throttle import THROTTLE
from objstore.proxy.middleware.limits.throttle.bodies import PacedInput, paced_response
from objstore.proxy.middleware.limits.throttle.request import RequestThrottle
from objstore.proxy.middleware.limits.throttle.table import CHECK_INTERVAL_S, Allowances
from objstore.runtime import green
from objstore.runtime.shared_memory.pacing import SharedPacing

RETRY_AFTER_S = 1
REFUSALS_PER_S = 100
"""The rate of a worker's refusals that the delay aims at."""
_DELAY_S_MIN, _DELAY_S_MAX = 0.1, 5.0
_HELD_MAX = 2000
"""Further refusals are sent at once, so that the held ones cannot take all of the worker's connections."""


class Throttling:
    """load: Returns the current limits. While requests arrive, it is called every CHECK_INTERVAL_S."""

    def __init__(
        self,
        app: WSGIApp,
        load: Callable[[], Allowances],
        shared: SharedPacing,
        *,
        now: Callable[[], float] = green.monotonic,
        sleep: Callable[[float], None] = green.sleep,
    ) -> None:
        self._app = app
        self._load = load
        self._shared = shared
        self._now = now
        self._sleep = sleep
        self._allowances: Allowances = {}
        self._next_check_s = float("-inf")
        self._held_count = 0

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if (now_s := self._now()) >= self._next_check_s:
            self._allowances, self._next_check_s = self._load(), now_s + CHECK_INTERVAL_S
        if not self._allowances:
            return self._app(environ, start_response)
        return self._throttled(environ, start_response)

    def _throttled(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        throttle = environ[THROTTLE] = RequestThrottle(environ, self._allowances, self._shared, self._now, self._sleep)
        on_finish(environ, lambda _: throttle.end())
        if environ.get("CONTENT_LENGTH", "0") != "0" or "HTTP_TRANSFER_ENCODING" in environ:
            environ["wsgi.input"] = PacedInput(environ["wsgi.input"], throttle)
        has_started = False

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            nonlocal has_started
            has_started = True
            # A filter may report the refusal of its subrequest as another error. A bulk request lists it in its body.
            if throttle.refusal and not status.startswith("2"):
                status = SLOW_DOWN_LINE
                headers = [*(each for each in headers if each[0].lower() != "retry-after"), _RETRY_AFTER]
            return start_response(status, headers, *exc_info)

        body = self._app(environ, start)
        throttle.has_responded = True
        if throttle.refusal:
            notes_of(environ).error = "SlowDown"
            self._hold()
            return body
        if throttle.piece_bytes or not has_started:
            return paced_response(body, throttle)
        return body

    def _hold(self) -> None:
        if self._held_count >= _HELD_MAX:
            return
        delay_s = min(_DELAY_S_MIN + self._held_count / REFUSALS_PER_S, _DELAY_S_MAX)
        self._held_count += 1
        try:
            # The jitter keeps the clients from returning together.
            self._sleep(delay_s * random.uniform(0.5, 1.5))
        finally:
            self._held_count -= 1


_RETRY_AFTER = "Retry-After", str(RETRY_AFTER_S)
