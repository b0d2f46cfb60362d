"""The parsing of --peers, and the search for this machine in the list."""

import pytest

from objstore.cluster.formation import peer_list
from objstore.cluster.formation.peer_list import NotYet, PeerListError, own_entry, parse_peers, require_own_address

OWN, OTHER = "192.0.2.1", "192.0.2.2"


@pytest.fixture(autouse=True)
def own_addresses(monkeypatch):
    monkeypatch.setattr(peer_list, "_is_local", lambda address: address == OWN or address.startswith("127."))


@pytest.mark.parametrize(
    "text", ["n1,n2,n10", "n10, n2 ,n1,", "N1 N2\tN10\r\n", '\ufeff"n1,n2,n10"', "'n1','n2','n10'", "n1.,n2.,n10."]
)
def test_spelling_and_order_do_not_matter(text):
    assert parse_peers(text) == ("n1", "n2", "n10")


def test_addresses_are_normalized():
    assert parse_peers("[FD00:0::1],10.0.0.1") == ("10.0.0.1", "fd00::1")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (" , ", "expected 1 to 200 hosts"),
        (",".join(f"n{number}" for number in range(201)), "but got 201"),
        ("a,b,A", "a is listed twice"),
        *((host, "expected a host name") for host in ("http://a", "a:9000", "a/data", "0.0.0.0", "10.1")),
        *((host, "expected a host name") for host in ("-oProxy", "a..b", "%(here)s", "a" * 64, "nöde", "0x7f000001")),
    ],
    ids=lambda value: value[:20],
)
def test_an_invalid_list_is_refused(text, message):
    with pytest.raises(PeerListError, match=message):
        parse_peers(text)


@pytest.mark.parametrize(
    ("addresses", "hostname", "found"),
    [
        ({"a": [OTHER], "b": [OWN]}, "3f2c9e", "b"),
        ({"a.example": [], "b.example": []}, "B", "b.example"),
        ({"a.example": [OWN], "b.example": [OTHER]}, "b", "b.example"),
        ({"node.x": [OTHER], "node.y": [OWN]}, "node", "node.y"),
        ({OWN: [OWN], OTHER: [OTHER]}, "192", OWN),
    ],
    ids=["by address", "before DNS knows it", "despite outdated DNS", "equal first labels", "listed by address"],
)
def test_a_node_finds_its_entry(addresses, hostname, found):
    assert own_entry(addresses, hostname) == found


def test_a_node_that_is_not_listed_waits():
    with pytest.raises(NotYet, match=rf"this machine \(c\): a is {OTHER}, b does not resolve; correct --peers"):
        own_entry({"a": [OTHER], "b": []}, "c")


def test_two_local_entries_need_a_choice():
    with pytest.raises(PeerListError, match="a and b are addresses of this machine; choose one with --peer-name"):
        own_entry({"a": [OWN], "b": [OWN]}, "c")


@pytest.mark.parametrize(
    ("own", "message"),
    [([], "does not resolve"), ([OTHER], "not an address of this machine"), (["127.0.1.1"], "in /etc/hosts")],
)
def test_a_node_waits_for_a_usable_address(own, message):
    with pytest.raises(NotYet, match=message):
        require_own_address("a", {"a": own, "b": [OTHER]})
