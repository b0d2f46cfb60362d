"""The messages that keep stubs (core/stubs.py) from software that would take them for empty objects. Pure.

    > OPTIONS                                  < X-Objstore-Stubs: yes       the object server knows stubs
    > GET or HEAD of a stub
    > User-Agent: proxy-server <pid> stubs     < as for the object, but without a body, and whatever the Range
    > User-Agent: proxy-server <pid>           < 403, for the proxies of Swift and of earlier releases
    > PUT or DELETE that replaces a stub       < X-Backend-Objstore-Replaced-Stub: <its reference>

The mark is part of the User-Agent so that requests for other objects need no further header.
"""

from collections.abc import Mapping

from objstore.core.stubs import STUB
from objstore.wire.header_values import Header

KNOWS_STUBS = "x-objstore-stubs"
REPLACED_STUB = "x-backend-objstore-replaced-stub"
PROXY_AGENT, AGENT_MARK = "proxy-server", " stubs"
OUTDATED_PROXY = "The body of this object is in the policy of its storage class. Upgrade the proxy to read it."


def is_misread(header: Header, stored: Mapping[str, str]) -> bool:
    """Returns whether the sender of a GET or HEAD would give a stub to its client."""
    if STUB not in stored:
        return False
    agent = header("user-agent") or ""
    return agent.startswith(PROXY_AGENT) and not agent.endswith(AGENT_MARK)
