"""The only module that imports pyeclib. It does so on first use, because some platforms have no wheel of it."""

from functools import cache
from typing import Protocol

from objstore.core.policy import ErasureScheme
from objstore.runtime.process.current import keep_large_blocks


class ErasureUnavailable(Exception):
    """This machine cannot encode or decode a scheme."""


class Driver(Protocol):
    """The part of pyeclib's ECDriver that objstore uses. Fragments include their headers, and must be `bytes`."""

    def encode(self, data_bytes: bytes) -> list[bytes]: ...

    def reconstruct(self, available_fragment_payloads: list[bytes], missing: list[int], /) -> list[bytes]: ...


@cache
def driver_of(scheme: ErasureScheme) -> Driver:
    """Returns the library's driver for a scheme. Raises ErasureUnavailable."""
    try:
        from pyeclib.ec_iface import ECDriver, ECDriverError
    except ImportError as error:
        raise ErasureUnavailable(
            f"erasure coding needs the package pyeclib, which cannot be imported ({error}); install liberasurecode "
            "and ISA-L, and then objstore[erasure]"
        ) from None
    try:
        driver: Driver = ECDriver(k=scheme.data_fragments, m=scheme.parity_fragments, ec_type=scheme.ec_type)
    except ECDriverError as error:
        raise ErasureUnavailable(
            f"pyeclib cannot provide {scheme.ec_type} {scheme} ({error}); install the library of that ec_type"
        ) from None
    # The library allocates every fragment anew. Page faults would cost ten to twenty times as much as the coding.
    keep_large_blocks()
    return driver


def unavailable_reason(scheme: ErasureScheme) -> str | None:
    """Returns why this machine cannot use a scheme and what to do about it, or None if it can."""
    try:
        driver_of(scheme)
    except ErasureUnavailable as error:
        return str(error)
    return None
