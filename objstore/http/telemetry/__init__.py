"""Counters, histograms and a 24-hour history of the requests that a server has handled."""
