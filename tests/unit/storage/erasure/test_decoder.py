"""Objects are encoded, damaged in every way that the library overlooks, and decoded."""

import hashlib
import random
import sys
from itertools import combinations, product

import pytest

from objstore.core.policy import EC_TYPES, ErasureScheme
from objstore.runtime.checksum import crc32c
from objstore.storage.erasure.decoder import Decoder
from objstore.storage.erasure.encoder import Encoder, encode_whole
from objstore.storage.erasure.header import HEADER_BYTES, BadFragment
from objstore.storage.erasure.layout import Layout, archive_range, segments_of
from objstore.storage.erasure.library import driver_of, unavailable_reason

SCHEME = ErasureScheme(3, 2, segment_size=100)


class Stored:
    """The archives of a random object. Those with an index in `unsealed` are as Swift writes them."""

    def __init__(self, size, scheme=SCHEME, seed=0, unsealed=()):
        self.body = random.Random(seed).randbytes(size)
        self.etag = hashlib.md5(self.body).hexdigest()
        self.layout = Layout(scheme, size)
        self.archives = [bytearray(each) for each in encode_whole(scheme, self.body, self.etag)]
        step = scheme.segment_size
        for index in unsealed:
            segments = (self.body[start : start + step] for start in range(0, size, step))
            self.archives[index] = bytearray(b"".join(driver_of(scheme).encode(each)[index] for each in segments))

    def fragment(self, number, index):
        start = self.layout.archive_offset(number)
        return self.archives[index][start : start + self.layout.fragment_size(number)]

    def stripes(self, decoder, indexes):
        for number in range(self.layout.segment_count):
            yield [decoder.verify(number, index, self.fragment(number, index)) for index in indexes]

    def read(self, indexes):
        decoder = Decoder(self.layout, self.etag)
        return b"".join(bytes(piece) for stripe in self.stripes(decoder, indexes) for piece in decoder.decode(stripe))

    def rebuild(self, indexes, index):
        decoder = Decoder(self.layout, self.etag)
        return b"".join(decoder.rebuild(stripe, index) for stripe in self.stripes(decoder, indexes))


@pytest.mark.sampled
@pytest.mark.parametrize("ec_type", [each for each in EC_TYPES if not each.startswith("jerasure")])
@pytest.mark.parametrize("unsealed", [(), (0, 3), range(5)], ids=["ours", "mixed", "Swift's"])
def test_any_k_archives_restore_the_object_and_the_other_archives(ec_type, unsealed):
    for size in (0, 1, 2, 4, 99, 100, 101, 300, 305):
        stored = Stored(size, ErasureScheme(3, 2, ec_type, 100), unsealed=unsealed)
        assert {len(each) for each in stored.archives} == {stored.layout.archive_size}
        originals = stored.archives if len(unsealed) == 5 else Stored(size, stored.layout.scheme).archives
        for indexes in combinations(range(5), 3):
            assert stored.read(indexes[::-1]) == stored.body
            for lost in set(range(5)).difference(indexes):
                assert stored.rebuild(indexes, lost) == originals[lost]


def test_the_streaming_encoder_gives_the_same_archives_and_their_checksums():
    stored, encoder = Stored(250), Encoder(SCHEME)
    segments = [encoder.encode(stored.body[start : start + 100]) for start in (0, 100, 200)]
    archives = [b"".join(map(bytes, archive)) for archive in zip(*segments, strict=True)]
    assert (archives, encoder.etag, encoder.size) == (stored.archives, stored.etag, 250)
    assert encoder.archive_crcs == [crc32c(each) for each in archives]


@pytest.mark.parametrize("counts", [(2, 2), (3, 2), (4, 2), (8, 4)], ids=str)
def test_large_segments_have_exactly_the_payloads_that_the_library_gives(counts):
    scheme = ErasureScheme(*counts, segment_size=3 << 17)
    ours, plain = Stored(800_000, scheme), Stored(800_000, scheme, unsealed=range(scheme.fragment_count))
    for number, index in product(range(3), range(scheme.fragment_count)):
        assert ours.fragment(number, index)[HEADER_BYTES:] == plain.fragment(number, index)[HEADER_BYTES:]
    assert ours.rebuild(range(1, counts[0] + 1), 0) == ours.archives[0]


def test_the_library_decodes_sealed_fragments_with_all_its_checks():
    stored = Stored(77)
    fragments = [bytes(each) for each in stored.archives[2:]]
    assert driver_of(SCHEME).decode(fragments, force_metadata_checks=True) == stored.body


@pytest.mark.parametrize("indexes", [(0, 1, 2), (1, 3, 4)])
@pytest.mark.parametrize("unsealed", [(), (1,), range(5)], ids=["ours", "mixed", "Swift's"])
def test_no_flipped_bit_leads_to_wrong_bytes(indexes, unsealed):
    stored = Stored(150, unsealed=unsealed)
    original = stored.rebuild((0, 1, 2), 4) if indexes[0] == 0 else stored.rebuild((1, 3, 4), 0)
    for position in range(stored.layout.archive_size):
        stored.archives[1][position] ^= 1 << position % 8
        try:
            assert stored.read(indexes) == stored.body
            assert stored.rebuild(indexes, 4 if indexes[0] == 0 else 0) == original
        except BadFragment as error:
            assert error.index == 1 or unsealed
        else:
            offset = position % stored.layout.fragment_size(0)
            assert offset < HEADER_BYTES or (unsealed and position == stored.layout.archive_size - 1)
        stored.archives[1][position] ^= 1 << position % 8


@pytest.mark.parametrize("size", [50, 250])
def test_fragments_of_two_writes_are_not_combined(size):
    stored = Stored(size)
    stored.archives[3] = Stored(size, seed=1).archives[3]
    with pytest.raises(BadFragment, match="of segment 0 belongs to another write"):
        stored.read((0, 1, 3))
    with pytest.raises(BadFragment, match="of segment 0 belongs to another write"):
        stored.rebuild((0, 1, 3), 2)


@pytest.mark.parametrize(
    "number, index, cut, reason",
    [(1, 0, 0, "belongs to segment 1"), (0, 1, 0, "has the index 1"), (0, 0, 1, "has 113 bytes; expected 114")],
)
def test_a_fragment_in_the_wrong_place_is_refused(number, index, cut, reason):
    stored = Stored(250)
    with pytest.raises(BadFragment, match=f"fragment 0 of segment 0 {reason}"):
        Decoder(stored.layout, stored.etag).verify(0, 0, stored.fragment(number, index)[cut:])


@pytest.mark.parametrize(
    "first, last, expected", [(0, 0, (0, 113)), (0, 99, (0, 113)), (99, 100, (0, 227)), (200, 249, (228, 341))]
)
def test_a_range_is_widened_to_whole_fragments(first, last, expected):
    assert archive_range(SCHEME, segments_of(SCHEME, first, last)) == expected


def test_a_missing_library_is_explained(monkeypatch):
    monkeypatch.setitem(sys.modules, "pyeclib.ec_iface", None)
    assert "install liberasurecode and ISA-L, and then objstore[erasure]" in unavailable_reason(ErasureScheme(9, 1))


@pytest.mark.parametrize("size", [1, 99, 100, 101, 200, 201, 350])
def test_an_object_in_memory_gets_the_archives_of_a_streamed_one(size):
    body, encoder = random.Random(size).randbytes(size), Encoder(SCHEME)
    segments = [encoder.encode(body[start : start + 100]) for start in range(0, size, 100)]
    streamed = [b"".join(map(bytes, archive)) for archive in zip(*segments, strict=True)]
    assert encode_whole(SCHEME, body, encoder.etag) == streamed
