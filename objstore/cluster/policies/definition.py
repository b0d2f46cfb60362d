"""A storage policy as the operator specifies it: NAME[:SCHEME], such as gold:3 or cold:4+2. Pure."""

import re
from typing import NamedTuple

from objstore.cluster.policies.guarantees import Scheme, scheme_text
from objstore.core.policy import ErasureScheme

_FRAGMENTS = re.compile(r"([0-9]{1,30})\+([0-9]{1,30})")


class PolicyDefinition(NamedTuple):
    """`scheme` is None where the operator has left the choice to the cluster."""

    name: str
    scheme: Scheme | None

    @classmethod
    def parse(cls, text: str) -> PolicyDefinition:
        """Raises ValueError with a message that begins with the text. The name is checked when swift.conf is read."""
        name, has_scheme, scheme = text.partition(":")
        try:
            if _FRAGMENTS.fullmatch(name):
                raise ValueError(f"expected a name before the scheme, as in cold:{text}")
            return cls(name, parse_scheme(scheme) if has_scheme else None)
        except ValueError as error:
            raise ValueError(f"{text}: {error}") from None

    def __str__(self) -> str:
        return self.name if self.scheme is None else f"{self.name}:{scheme_text(self.scheme)}"


def parse_scheme(text: str) -> Scheme:
    """Parses "4+2" or a number of replicas. Raises ValueError."""
    if counts := _FRAGMENTS.fullmatch(text):
        return ErasureScheme(int(counts[1]), int(counts[2]))
    try:
        return float(text)
    except ValueError:
        raise ValueError(
            "expected a number of replicas, such as 3, or data and parity fragments without spaces, such as 4+2"
        ) from None
