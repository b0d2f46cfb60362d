"""A read that meets a damaged block continues from another replica, and the client notices nothing."""

import random
from email import message_from_bytes

import pytest

from objstore.proxy.server.read.object_body import BodyLost
from tests.support.bit_rot import WRITERS, flip_bit
from tests.support.packed import write_only_files
from tests.support.storage_nodes import StorageNodes

BODY = random.Random(0).randbytes(2_500_000)
BAD = 2_000_000


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """Some of these tests look at the data files, or damage them."""
    write_only_files(monkeypatch)


@pytest.fixture(scope="module", params=["strong", "available"])
def nodes(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("damaged")
    with StorageNodes(directory, 3, consistency=request.param) as made:
        yield made


class Replicas:
    """A new object. Its files are in the order in which the proxy reads them."""

    def __init__(self, nodes):
        self.proxy = nodes.proxy(sorting_method="affinity", read_affinity="r1z1=1, r1z2=2, r1z3=3")
        self.path = f"{self.proxy.new_container()}/o"
        assert self.proxy.put(self.path, body=BODY).status == 201
        digest = self.proxy.app._services.object_place(0, *self.path.split("/")[2:]).digest.hex()
        self.files = [next(nodes.device_root(node).glob(f"*/objects/*/*/{digest}/*.data")) for node in range(3)]

    def get(self, wanted=None):
        return self.proxy.get(self.path, {"range": f"bytes={wanted}"} if wanted else {})

    def quarantined(self):
        return [any(file.parents[4].glob(f"quarantined/*/{file.parent.name}*")) for file in self.files]


@pytest.fixture
def replicas(nodes):
    return Replicas(nodes)


@pytest.mark.sampled
@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize("span", [None, (BAD, BAD + 9), (BAD - 9, BAD + 99_999), (5, BAD + 5)], ids=str)
def test_the_response_is_complete_and_the_damaged_replica_is_quarantined(replicas, writer, span, caplog):
    for file in replicas.files:
        WRITERS[writer](file)
    flip_bit(replicas.files[0], BAD)
    first, last = span or (0, len(BODY))
    assert replicas.get(span and f"{first}-{last}").body == BODY[first : last + 1]
    assert replicas.quarantined() == [True, False, False]
    assert "Traceback" not in caplog.text


@pytest.mark.sampled
@pytest.mark.parametrize("size", [10, 100_000])
def test_several_ranges_are_continued(replicas, size):
    for file in replicas.files[:2]:
        flip_bit(file, BAD)
    starts = (0, BAD - 5, 1_000_000)
    answer = replicas.get(",".join(f"{start}-{start + size - 1}" for start in starts))
    message = message_from_bytes(f"Content-Type: {answer.headers['content-type']}\r\n\r\n".encode() + answer.body)
    assert [part.get_payload(decode=True) for part in message.get_payload()] == [BODY[at : at + size] for at in starts]
    assert replicas.quarantined() == [True, True, False]


def test_the_response_is_cut_before_a_block_that_is_damaged_everywhere(replicas):
    for file in replicas.files:
        flip_bit(file, len(BODY) - 1)
    response, received = replicas.proxy.open("GET", replicas.path), bytearray()
    with pytest.raises(BodyLost):
        for piece in response.body:
            received += piece
    response.close()
    assert BODY[:-1].startswith(received)


def test_a_read_fails_with_the_cause_if_its_first_block_is_damaged_everywhere(replicas):
    for file in replicas.files:
        flip_bit(file, 0)
    for answer in (replicas.get(), replicas.get()):
        assert answer.status == 503 and b"damaged" in answer.body
