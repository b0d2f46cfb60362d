"""The reader and the writer of each policy_type of swift.conf."""

from collections.abc import Callable
from typing import NamedTuple

from objstore.core.policy import ERASURE_CODING
from objstore.proxy.server.policy_types.erasure_reader import ErasureReader
from objstore.proxy.server.policy_types.erasure_writer import ErasureWriter
from objstore.proxy.server.policy_types.interface import ObjectReader, ObjectWriter
from objstore.proxy.server.policy_types.replicated_reader import ReplicatedReader
from objstore.proxy.server.policy_types.replicated_writer import ReplicatedWriter
from objstore.proxy.server.services import REPLICATED, RingLocation, Services


class PolicyType(NamedTuple):
    """The implementation of one type of policy.

    reader, writer: They take the arguments of reader_of() and writer_of().
    has_whole_copies: Whether one server can return a whole object, as COLLECT requires (core/wire/collect.py).
    """

    reader: Callable[[Services, RingLocation, bool], ObjectReader]
    writer: Callable[[Services, RingLocation, bool], ObjectWriter]
    has_whole_copies: bool


POLICY_TYPES = {
    REPLICATED: PolicyType(ReplicatedReader, ReplicatedWriter, has_whole_copies=True),
    ERASURE_CODING: PolicyType(ErasureReader, ErasureWriter, has_whole_copies=False),
}


def reader_of(services: Services, place: RingLocation, use_replication: bool) -> ObjectReader:
    """Returns the reader of an object. With use_replication, it uses the replication network."""
    return POLICY_TYPES[place.policy_type].reader(services, place, use_replication)


def writer_of(services: Services, place: RingLocation, use_replication: bool) -> ObjectWriter:
    """Returns the writer of an object. With use_replication, it uses the replication network."""
    return POLICY_TYPES[place.policy_type].writer(services, place, use_replication)
