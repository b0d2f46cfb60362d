"""The partition power of a request that names partitions but no account, container or object. Pure.

    > X-Objstore-Part-Power: 10

While a power is being increased, the same number means different partitions to two nodes.
"""

from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.part_power import HASH_BITS
from objstore.core.wire.header_values import Header

PART_POWER = "x-objstore-part-power"


def power_headers(power: int | None) -> list[tuple[str, str]]:
    return [] if power is None else [(title(PART_POWER), str(power))]


def stated_power(header: Header) -> int | None:
    """Returns the power that a request states, or None if it states none. Raises BadRequest."""
    text = header(PART_POWER)
    if text is None:
        return None
    if not (text.isascii() and text.isdigit() and len(text) <= 2 and int(text) <= HASH_BITS):
        raise BadRequest(f"{PART_POWER}: expected 0 to {HASH_BITS}")
    return int(text)
