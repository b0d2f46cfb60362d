"""The timestamps of proxy/adapter/order.py."""

from objstore.backend.consistency.object_forms import original_timestamp
from objstore.core.timestamp import Timestamp
from objstore.proxy.adapter.order import Correcting, timestamp_for


def test_many_corrections_of_one_key_never_look_like_a_move_between_policies():
    stamp = Timestamp(1, 1)
    for _ in range(2000):
        earlier, stamp = stamp, timestamp_for(Correcting(stamp), stamp, is_deletion=False)
        assert earlier < stamp == original_timestamp(stamp)
