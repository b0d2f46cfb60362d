"""PROBE: whether a drive can serve reads and writes. This is an extension; other servers return 405. Pure.

    PROBE /device

    204                                 the drive accepts writes
    507 with X-Objstore-Readable: yes   the drive is full or read-only
    507                                 the drive is missing, not mounted or out of service

proxy/readiness/ sends the request, and http/wsgi/drive_probe.py handles it.
"""

from __future__ import annotations

METHOD = "PROBE"
READABLE = "x-objstore-readable"
