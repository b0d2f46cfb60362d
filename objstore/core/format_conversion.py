"""The marks of the upgrade's conversion of versions (migrate/upgrade/versions.py) that servers need too."""

CONVERSION = "objstore-conversion"
"""The system metadata of a bucket that release 0.5 or 0.6 has converted. Its hidden container may have unsent rows."""
CONVERTS = "objstore.converts"
"""The environ key of the upgrade's requests. They may reach kept keys, and remove nothing that has no copy."""
CONVERTED_OFFSET = 1 << 28
"""The offset of the tombstone of an old form."""
