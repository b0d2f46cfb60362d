import pytest

from objstore.core.prefixes import shared_prefix


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ([], ""),
        (["only"], "only"),
        (["logs/", ""], ""),
        (["logs/2027", "logs/"], "logs/"),
        (["logs/b1", "logs/a", "logs/b2"], "logs/"),
        (["a/ü1", "a/ü2"], "a/ü"),
        (["ab", "bb"], ""),
    ],
)
def test_the_shared_prefix(texts, expected):
    assert shared_prefix(texts) == expected
