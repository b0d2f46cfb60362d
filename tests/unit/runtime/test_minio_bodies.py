"""The encrypted bodies of MinIO's admin API. tests/clients/test_minio_admin.py exchanges them with real clients."""

import pytest

from objstore.runtime.minio_bodies import BodyAlgorithm, UndecryptableBody, decrypt_body, encrypt_body

FAST = BodyAlgorithm.PBKDF2_AES
HEAD, FRAGMENT = 41, 16384 + 16


@pytest.mark.parametrize("size", [0, 1, 16383, 16384, 16385, 32768, 40000])
def test_a_body_has_a_tag_for_each_fragment(size):
    body = encrypt_body("secret", bytes(size), FAST)
    assert len(body) == HEAD + size + 16 * max(1, -(-size // 16384))
    assert decrypt_body("secret", body) == bytes(size)


@pytest.mark.parametrize(
    "damage",
    [
        lambda body: b"",
        lambda body: body[:HEAD],
        lambda body: body[: HEAD + FRAGMENT],
        lambda body: body[:-1],
        lambda body: body + b"\0",
        lambda body: body[:32] + b"\3" + body[33:],
        lambda body: body[:HEAD] + body[HEAD + FRAGMENT :],
        lambda body: encrypt_body("other", b"", FAST),
    ],
)
def test_a_damaged_body_is_refused(damage):
    with pytest.raises(UndecryptableBody):
        decrypt_body("secret", damage(encrypt_body("secret", bytes(20000), FAST)))
