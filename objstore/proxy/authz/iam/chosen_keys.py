"""The rules for access keys whose IDs do not name their account (doc/decisions/0058-minio-admin.md). Pure."""

import base64
import re
import secrets

CHOSEN_ID_RULE = "have 3 to 128 letters, digits or the characters _+=.@-, and not have the form of a generated key"
_CHOSEN_ID = re.compile(r"(?!(?:OBJ|TMP)[A-Z2-7]{17}$|OB[IR][A-Z2-7]{26,}$)[\w+=.@-]{3,128}", re.ASCII)
"""Without a colon, no ID is an account:user. The excluded forms are those of the cluster's other generated keys."""


def is_chosen_id(key_id: str) -> bool:
    return _CHOSEN_ID.fullmatch(key_id) is not None


def new_chosen_id() -> str:
    """Returns a random ID for a caller who has not chosen one. It has 20 characters, as MinIO's have."""
    return "OBS" + base64.b32encode(secrets.token_bytes(11)).decode()[:17]
