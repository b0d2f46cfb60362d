"""The names of the headers that encryption uses, in their request (environ) and response forms."""

from objstore.core.http.headers import BODY_CHECKSUM, environ_key, title
from objstore.core.wire.container_update import ROW_ETAG

BODY_META = "X-Object-Sysmeta-Crypto-Body-Meta"
ETAG = "X-Object-Sysmeta-Crypto-Etag"
ETAG_MAC = "X-Object-Sysmeta-Crypto-Etag-Mac"
OVERRIDE_ETAG = title(ROW_ETAG)
"""The ETag for the container listing. Other filters set it too, and their value is encrypted as it is."""
CHECKSUM = title(BODY_CHECKSUM)
ENCRYPTED_CHECKSUM = "X-Object-Sysmeta-Crypto-Checksum"
"""Replaces CHECKSUM, because a checksum of the plaintext could identify the content."""
USER_META = "X-Object-Transient-Sysmeta-Crypto-Meta"
"""Identifies the key of all user metadata. Each value is stored under this name, a hyphen and its own name."""

SYSMETA_PREFIX = "x-object-sysmeta-crypto-"
TRANSIENT_PREFIX = USER_META.lower()
META_PREFIX = "x-object-meta-"

CHECKSUM_KEY = environ_key(CHECKSUM)
OVERRIDE_ETAG_KEY = environ_key(OVERRIDE_ETAG)
USER_META_KEY = environ_key(USER_META)
META_KEY = environ_key(META_PREFIX)
OWN_KEYS = (environ_key(SYSMETA_PREFIX), USER_META_KEY)
"""Request keys with these prefixes are reserved for this filter."""
