"""The construction of a StatsD sender from settings, for filters and for the code that assembles servers."""

import logging

from objstore.runtime.config.statsd import StatsdSettings
from objstore.runtime.telemetry.statsd import CannotResolve, Statsd

_log = logging.getLogger("objstore.statsd")


def sender_of(settings: StatsdSettings) -> Statsd | None:
    """Returns a sender, or None if StatsD is not configured. Call this after the fork.

    If the host cannot be resolved, the function logs a warning and returns None, because a monitoring problem must not
    prevent a server from starting.
    """
    if not settings.log_statsd_host:
        return None
    rate = settings.log_statsd_default_sample_rate * settings.log_statsd_sample_rate_factor
    try:
        return Statsd(settings.log_statsd_host, settings.log_statsd_port, settings.log_statsd_metric_prefix, rate)
    except (CannotResolve, OSError) as error:
        _log.warning("%s: no StatsD metrics are sent until the next restart", error)
        return None
