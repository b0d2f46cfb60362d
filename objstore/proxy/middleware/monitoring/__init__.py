"""Filters that report on a server: the access log, metrics, recon, health checks, profiling and endpoint lookup."""
