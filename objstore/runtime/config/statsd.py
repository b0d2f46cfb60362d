"""The log_statsd_… settings, which select where counters and timings are sent. The names and defaults are Swift's.

In [DEFAULT] of a server's file they apply to the server and its daemons. The section of a daemon or of proxy-logging
can override them. doc/operations/metrics.md lists the metrics.
"""

from dataclasses import dataclass

from objstore.runtime.config.settings import Settings, SettingType, decimal, number, setting, text


def _prefix(value: str) -> str:
    if any(each in ":|@#\n " for each in value):
        raise ValueError("the characters : | @ # and spaces are reserved in StatsD")
    return value.strip(".")


metric_prefix = SettingType(_prefix, "a prefix for metric names")


@dataclass(frozen=True)
class StatsdSettings(Settings):
    log_statsd_host: str = setting(
        "", text, "The host of a StatsD server (UDP). If empty, no metrics are sent.", advanced=True
    )
    log_statsd_port: int = setting("8125", number(1, 65535), "The StatsD server's UDP port.", advanced=True)
    log_statsd_default_sample_rate: float = setting(
        "1.0",
        decimal(0, 1),
        "The fraction of events that are sent. StatsD receives the rate and scales the counts back up.",
        advanced=True,
    )
    log_statsd_sample_rate_factor: float = setting(
        "1.0", decimal(0, 1), "A factor applied to the sample rate, for this file's processes only.", advanced=True
    )
    log_statsd_metric_prefix: str = setting(
        "", metric_prefix, "A prefix for every metric name, such as this node's name.", advanced=True
    )
