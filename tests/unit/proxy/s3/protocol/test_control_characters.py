"""The substitution of control characters does not depend on where a long document is sliced."""

import pytest

from objstore.proxy.s3.protocol.control_characters import restore, substitute
from objstore.proxy.s3.protocol.errors import S3Error

NEAR_THE_CUTS = [cut + offset for cut in (16 << 10, 32 << 10) for offset in range(-6, 3)]


@pytest.mark.sampled
@pytest.mark.parametrize("control", [b"\x01", b"&#x1;", b"&#001;"])
def test_a_control_character_is_substituted_at_any_position(control):
    for position in NEAR_THE_CUTS:
        body = b"a" * position + control + "é".encode() * 20_000
        assert restore(substitute(body).decode()) == "a" * position + "\x01" + "é" * 20_000


def test_a_substitute_beside_a_control_character_is_refused_at_any_position():
    for position in NEAR_THE_CUTS:
        with pytest.raises(S3Error):
            substitute(b"a" * position + "\ufdd1".encode() + b"a" * 40_000 + b"\x01")
