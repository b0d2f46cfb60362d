"""The StatsD metrics that proxy-logging sends for a request. This module does no I/O.

    proxy-server.<type>.<verb>.<status>.timing               milliseconds for the whole request
    proxy-server.<type>.GET.<status>.first-byte.timing       milliseconds until the response began
    proxy-server.<type>.<verb>.<status>.xfer                 bytes of both bodies
    proxy-server.object.policy.<index>.<verb>.<status>.…     the same metrics, if the storage policy is known

<type> is account, container or object. A method that the settings do not list is reported as BAD_METHOD, so that
clients cannot create metric names.

Source: https://docs.openstack.org/swift/latest/metrics/proxy_server.html
"""

from collections.abc import Collection

from objstore.core.errors import InvalidName
from objstore.http.status import CLIENT_CLOSED_REQUEST
from objstore.http.wsgi.environ import client_path_of
from objstore.proxy.middleware.monitoring.access_line import LoggedRequest, policy_index_of
from objstore.runtime.telemetry.statsd import Metric, counted, timed

BAD_METHOD = "BAD_METHOD"
_POLICY_DIGITS = 4


def metrics_of(exchange: LoggedRequest, methods: Collection[str]) -> list[Metric]:
    """Returns the metrics of a finished client request, or [] if it names no account.

    methods: The methods that are reported by name.
    """
    kind = _kind(exchange)
    if kind is None:
        return []
    verb = exchange.method if exchange.method in methods else BAD_METHOD
    found = _metrics_under(f"proxy-server.{kind}", verb, exchange)
    policy = policy_index_of(exchange) if kind == "object" else None
    if policy is not None and policy.isascii() and policy.isdigit() and len(policy) <= _POLICY_DIGITS:
        found += _metrics_under(f"proxy-server.object.policy.{policy}", verb, exchange)
    return found


def _metrics_under(base: str, verb: str, exchange: LoggedRequest) -> list[Metric]:
    outcome = exchange.outcome
    name = f"{base}.{verb}.{outcome.status if outcome.is_complete else CLIENT_CLOSED_REQUEST:d}"
    found = [timed(f"{name}.timing", outcome.elapsed_s)]
    if verb == "GET":
        found.append(timed(f"{name}.first-byte.timing", outcome.first_byte_s))
    found.append(counted(f"{name}.xfer", outcome.bytes_received + outcome.bytes_sent))
    return found


def _kind(exchange: LoggedRequest) -> str | None:
    try:
        path = client_path_of(exchange.environ)
    except InvalidName:
        return None
    if path is None or not path.account:
        return None
    return "object" if path.obj else "container" if path.container else "account"
