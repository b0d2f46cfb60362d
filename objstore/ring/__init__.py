"""Rings, which map each partition to the drives that store it.

Every server uses model.py and lookup.py for each request. formats/ reads and writes ring files, and reload.py follows a
file as it changes. builder/ creates rings for objstore-ring-builder and objstore init. identity/ checks that drives are
mounted where the rings expect them. The file formats are described in doc/formats/rings.md.
"""
