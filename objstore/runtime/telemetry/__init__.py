"""Log files, StatsD and Prometheus metrics, and the sampling profiler."""
