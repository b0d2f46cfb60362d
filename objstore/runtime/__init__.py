"""The interface to the operating system, with one module for each seam.

Green threads (green.py), the clock (clock.py), checksums and media types are at the top level. The sub-packages cover
concurrency tools, drives, processes, shared memory, the network, telemetry and other Linux interfaces. config/ has
the typed settings, and cache/ the caches.
"""
