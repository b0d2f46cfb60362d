"""The root keys that came from variables. Only the memory of the processes of one start has their secret.

The proxy's file has a verifier instead, by which a node notices that the keys have changed. The command that has read
the variables calls hold(), and the servers that it forks inherit the result.
"""

import hashlib
from functools import lru_cache

_COST, _BLOCK_SIZE, _PARALLELISM = 1 << 15, 8, 3
"""The parameters of scrypt. A run needs 32 MiB."""
_held: dict[str, str] = {}


def hold(key_id: str, secret: str) -> str:
    """Makes a pair usable in this process wherever a line has its verifier, and returns that verifier."""
    verifier = verifier_of(key_id, secret)
    _held[verifier] = secret
    return verifier


def held_secret(verifier: str) -> str:
    """Returns the secret for a verifier, or "" if this process has not been given it."""
    return _held.get(verifier, "")


@lru_cache(maxsize=2)
def verifier_of(key_id: str, secret: str) -> str:
    """Returns a password hash in hex. Its salt is not random, because nodes and sites compare their lines."""
    salt = f"objstore root keys 1 {key_id}".encode()
    return hashlib.scrypt(
        secret.encode(), salt=salt, n=_COST, r=_BLOCK_SIZE, p=_PARALLELISM, maxmem=64 << 20, dklen=32
    ).hex()
