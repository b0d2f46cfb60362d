"""Runs the tests in parts, side by side, and records the results. bin/runtests calls this package.

parts.py      which parts the default run and the complete run have
results.py    the records of the parts, each with its commit
schedule.py   starts the parts, prints their output, and passes signals on
evidence.py   writes doc/evidence.md from the records of a complete run
"""
