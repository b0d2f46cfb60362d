"""Any range of an object can be joined from the slices of its data archives."""

import random
from hashlib import md5

import pytest

from objstore.core.http.ranges import ByteSpan
from objstore.core.policy import ErasureScheme
from objstore.storage.erasure.encoder import encode_whole
from objstore.storage.erasure.layout import Layout
from objstore.storage.erasure.slices import joined, slice_of


@pytest.mark.parametrize("ec_type", ["isa_l_rs_cauchy", "liberasurecode_rs_vand"])
@pytest.mark.parametrize("data_count", [2, 3, 7])
def test_the_slices_of_a_range_are_the_range(ec_type, data_count):
    scheme, chance = ErasureScheme(data_count, 2, ec_type, 4099), random.Random(data_count)
    for size in (1, 5, 4099, 4100, 15_000):
        body, layout = chance.randbytes(size), Layout(scheme, size)
        archives = encode_whole(scheme, body, md5(body).hexdigest())
        for _ in range(40):
            span = ByteSpan(*sorted(chance.sample(range(size + 1), 2)))
            places = {index: slice_of(layout, span, index) for index in range(scheme.fragment_count)}
            slices = {index: archives[index][at.start : at.stop] for index, at in places.items() if at is not None}
            assert joined(layout, span, slices) == body[span.start : span.stop]
            slices[max(slices)] = slices[max(slices)][:-1]
            assert joined(layout, span, slices) is None
