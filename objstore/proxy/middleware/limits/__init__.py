"""Filters that restrict requests: quotas, rate limits, name checks and read-only mode."""
