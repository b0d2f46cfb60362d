"""The direct call of ISA-L yields the same fragments as pyeclib."""

import random
from itertools import combinations

import pytest

from objstore.core.policy import ErasureScheme
from objstore.storage.erasure import parity
from objstore.storage.erasure.decoder import Decoder
from objstore.storage.erasure.encoder import Encoder
from objstore.storage.erasure.layout import Layout


@pytest.mark.parametrize("ec_type", ["isa_l_rs_cauchy", "isa_l_rs_vand", "isa_l_rs_vand_inv"])
@pytest.mark.parametrize(("data", "extra"), [(2, 2), (4, 2), (5, 3), (10, 4)])
@pytest.mark.parametrize("kind", [bytes, bytearray])
def test_a_segment_of_any_size_gets_the_fragments_of_the_library(ec_type, data, extra, kind, monkeypatch):
    scheme = ErasureScheme(data, extra, ec_type, 1 << 17)
    assert parity.parity_coder_of(scheme) is not None
    segments = [random.Random(size).randbytes(size) for size in (*range(1, 70 * data, 3), 4096, 4099, 1 << 17)]
    buffers = [*map(kind, segments)]
    direct = [[*map(bytes, Encoder(scheme).encode(buffer))] for buffer in buffers]
    monkeypatch.setattr("objstore.storage.erasure.encoder.parity_coder_of", lambda scheme: None)
    assert direct == [[*map(bytes, Encoder(scheme).encode(segment))] for segment in segments]
    assert buffers == segments


def test_a_writable_segment_is_not_copied():
    buffer = bytearray(1000)
    assert Encoder(ErasureScheme(2, 2)).encode(buffer)[0].payload.obj is buffer


def test_an_encoder_that_reuses_its_parity_buffer_gives_the_same_fragments():
    scheme = ErasureScheme(2, 2, segment_size=1000)
    reusing, plain = Encoder(scheme, reuses_parity=True), Encoder(scheme)
    for number, size in enumerate((1000, 1000, 7)):
        segment = random.Random(number).randbytes(size)
        assert [*map(bytes, reusing.encode(bytearray(segment)))] == [*map(bytes, plain.encode(segment))]


@pytest.mark.parametrize("ec_type", ["isa_l_rs_cauchy", "isa_l_rs_vand"])
@pytest.mark.parametrize(("data", "extra"), [(1, 2), (2, 2), (4, 2), (3, 3)])
@pytest.mark.parametrize(("kind", "size"), [(bytearray, 270_001), (bytes, 100_001), (bytes, 77)])
def test_any_k_fragments_are_decoded_without_the_library(ec_type, data, extra, kind, size, monkeypatch):
    scheme, body = ErasureScheme(data, extra, ec_type, 100_000), random.Random(data).randbytes(size)
    encoder = Encoder(scheme)
    segments = [encoder.encode(body[start : start + 100_000]) for start in range(0, len(body), 100_000)]
    monkeypatch.delattr(Decoder, "_rebuilt")
    for indexes in combinations(reversed(range(data + extra)), data):
        decoder, found = Decoder(Layout(scheme, len(body)), encoder.etag), b""
        for number, fragments in enumerate(segments):
            given = [decoder.verify(number, index, kind(bytes(fragments[index]))) for index in indexes]
            found += b"".join(decoder.decode(given))
        assert found == body, indexes


@pytest.mark.parametrize(
    ("flags", "is_slowed"),
    [("avx2 avx512f", True), ("avx2 avx512f gfni", False), ("avx2", False), ("avx512f", False), ("asimd", False)],
)
def test_only_processors_with_early_avx512_avoid_it(flags, is_slowed):
    assert parity.is_slowed_by_avx512(flags.split()) is is_slowed


def test_a_coder_that_disagrees_with_the_library_is_not_used(monkeypatch):
    monkeypatch.setattr(parity.PayloadCoder, "compute", lambda self, payloads: payloads)
    assert parity.coder_of.__wrapped__(ErasureScheme(2, 2), (0, 1), (2, 3)) is None
