"""Checks whether a PUT that a server has refused may be acknowledged as stored and overwritten.

A server's 409 shows only that this server has a later write. That write may still fail, if it has not reached a quorum
or is only prepared. Reads would then return an object that is older than the acknowledged PUT.
"""

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.wire.consistency.promise import plain_headers
from objstore.core.wire.consistency.times import ReplicaTimes, timestamp_in
from objstore.proxy.server.policy_types.interface import ObjectReader
from objstore.proxy.server.write.update_targets import Headers
from objstore.runtime import green

_PAUSES_S = (0.0, 0.02, 0.1, 0.4, 1.0, 2.0)
"""The pauses before each check of whether the conflicting write has taken effect."""


def is_overwritten(reader: ObjectReader, path: str, headers: Headers) -> bool:
    """Returns whether reads return the write with these headers, or a later one."""
    stamp = timestamp_in({name.lower(): value for name, value in headers}, "x-timestamp")
    request = BackendRequest("HEAD", path, plain_headers(headers))
    for pause_s in _PAUSES_S:
        green.sleep(pause_s)
        found = reader.head(request, is_newest=True)
        if ReplicaTimes.of(found.is_found, found.headers).data >= stamp:
            return True
    return False
