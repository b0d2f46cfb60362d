"""`objstore check`, which verifies that all data is there and accounts for the space on the drives.

run.py is the entry. The scan (scan.py) spools what the drives hold and what refers to it, and notes the suspects. Each
suspect is then examined with fresh reads, and is reported only if two examinations agree (verification.py). See
doc/decisions/0072-check.md.
"""
