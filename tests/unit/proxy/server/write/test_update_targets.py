from objstore.proxy.server.write.update_targets import assign_targets, assign_targets_backwards, for_every_slot
from tests.support.rings import make_ring

NODES = make_ring().primaries(0)
_BIG = make_ring(devices=12, zones=12)
ELSEWHERE = [*_BIG.primaries(0), *_BIG.handoffs(0)][-5:]


def test_three_targets_go_to_three_servers():
    assert assign_targets(NODES, ELSEWHERE[:3]) == [[NODES[0]], [NODES[1]], [NODES[2]]]


def test_two_servers_are_told_three_targets_the_first_twice():
    # As recorded between servers for a policy of two replicas: wire/object.jsonl, put-silver.
    assert assign_targets(NODES, ELSEWHERE[:2]) == [[NODES[0], NODES[2]], [NODES[1]]]


def test_more_servers_than_targets_repeat_them_so_that_a_quorum_of_requests_reaches_a_quorum_of_rows():
    dealt = assign_targets(NODES, ELSEWHERE)
    assert sum(map(len, dealt)) == 4
    assert all(len(told) <= 1 for told in dealt)


def test_a_target_is_told_by_the_server_beside_it():
    """A node that dies then affects only its own update target."""
    first, second, third = NODES
    assert assign_targets(NODES, [third, ELSEWHERE[0], first]) == [[third], [second], [first]]


def test_targets_are_dealt_over_the_slots_that_somebody_serves_and_one_more_to_each_other():
    """The server that finally takes such a slot may be the only one with the object, so it must send a row
    somewhere."""
    first, second, third = NODES
    assert assign_targets(NODES, [None, ELSEWHERE[0], ELSEWHERE[1]]) == [[first], [first, third], [second]]
    assert assign_targets(NODES, [None, None, ELSEWHERE[0]]) == [[first], [second], [first, second, third]]
    assert assign_targets(NODES[:1], [None, None, ELSEWHERE[0]]) == [[first], [first], [first]]


def test_without_any_server_targets_are_dealt_over_all_slots():
    assert assign_targets(NODES, [None] * 3) == [[NODES[0]], [NODES[1]], [NODES[2]]]


def test_expiry_targets_are_dealt_from_the_last_server_backwards():
    assert assign_targets_backwards(NODES, ELSEWHERE[:3]) == [[NODES[2]], [NODES[1]], [NODES[0]]]
    assert assign_targets_backwards(NODES, [*ELSEWHERE[:2], None]) == [[NODES[1]], [NODES[0], NODES[2]], [NODES[0]]]


def test_every_member_of_an_erasure_coded_partition_gets_a_target():
    assert for_every_slot([["a"], [], ["b", "c"], []], ["a", "b", "c"]) == [["a"], ["b"], ["b", "c"], ["a"]]
