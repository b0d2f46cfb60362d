"""The direct call of ISA-L yields the same fragments as pyeclib."""

import random
from itertools import combinations

import pytest

from objstore.core.policy import ErasureScheme
from objstore.erasure import parity
from objstore.erasure.decoder import Decoder
from objstore.erasure.encoder import Encoder
from objstore.erasure.layout import Layout


@pytest.mark.parametrize("ec_type", ["isa_l_rs_cauchy", "isa_l_rs_vand"])
@pytest.mark.parametrize(("data", "extra"), [(2, 2), (4, 2), (5, 3), (10, 4)])
@pytest.mark.parametrize("fragment_bytes", [7, 4099, 1 << 16])
def test_a_writable_segment_gets_the_fragments_of_the_library(ec_type, data, extra, fragment_bytes):
    scheme = ErasureScheme(data, extra, ec_type, data * fragment_bytes)
    segment = random.Random(data).randbytes(scheme.segment_size)
    direct, by_library, buffer = Encoder(scheme), Encoder(scheme), bytearray(segment)
    fragments = direct.encode(buffer)
    assert fragments[0].payload.obj is buffer
    assert [*map(bytes, fragments)] == [*map(bytes, by_library.encode(segment))]
    assert (direct.archive_crcs, buffer) == (by_library.archive_crcs, segment)


def test_an_encoder_that_reuses_its_parity_buffer_gives_the_same_fragments():
    scheme = ErasureScheme(2, 2, segment_size=1000)
    reusing, plain = Encoder(scheme, reuses_parity=True), Encoder(scheme)
    for number, size in enumerate((1000, 1000, 7)):
        segment = random.Random(number).randbytes(size)
        assert [*map(bytes, reusing.encode(bytearray(segment)))] == [*map(bytes, plain.encode(segment))]


@pytest.mark.parametrize("ec_type", ["isa_l_rs_cauchy", "isa_l_rs_vand"])
@pytest.mark.parametrize(("data", "extra"), [(1, 2), (2, 2), (4, 2), (3, 3)])
def test_any_k_writable_fragments_are_decoded_without_the_library(ec_type, data, extra, monkeypatch):
    scheme, body = ErasureScheme(data, extra, ec_type, 100_000), random.Random(data).randbytes(270_001)
    encoder = Encoder(scheme)
    segments = [encoder.encode(body[start : start + 100_000]) for start in range(0, len(body), 100_000)]
    monkeypatch.delattr(Decoder, "_rebuilt")
    for indexes in combinations(reversed(range(data + extra)), data):
        decoder, found = Decoder(Layout(scheme, len(body)), encoder.etag), b""
        for number, fragments in enumerate(segments):
            given = [decoder.verify(number, index, bytearray(bytes(fragments[index]))) for index in indexes]
            found += b"".join(decoder.decode(given))
        assert found == body, indexes


def test_a_segment_that_needs_padding_is_left_to_the_library():
    assert parity.parity_coder_of(ErasureScheme(3, 2, segment_size=1 << 20)) is None


def test_a_coder_that_disagrees_with_the_library_is_not_used(monkeypatch):
    monkeypatch.setattr(parity.PayloadCoder, "compute", lambda self, payloads: payloads)
    assert parity.coder_of.__wrapped__(ErasureScheme(2, 2), (0, 1), (2, 3)) is None
