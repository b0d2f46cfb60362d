"""CLAIM, which stores the row of a bucket name's claim unless the name has one.

    CLAIM /device/partition/account/container/<name>/<claimant>
        the headers of a row's PUT (container_update.py)
    201    the row is durable, and was the only live row that begins with <name>/
    409    nothing has changed; the body is the JSON listing of the rows that begin with <name>/
    404    the database has shard ranges, or is missing and cannot be created as a record in the row journal

The check and the write are one transaction. See doc/decisions/0020-bucket-names.md.
"""

CLAIM = "CLAIM"
ACCOUNT = ".buckets"
"""The account of the containers that hold the claims."""


def rival_prefix(row_name: str) -> str:
    """Returns the prefix of all claims on the same name as this row."""
    return row_name.partition("/")[0] + "/"
