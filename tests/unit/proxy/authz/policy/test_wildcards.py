"""proxy/authz/policy/wildcards.py"""

import fnmatch
import itertools
import random
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from objstore.proxy.authz.policy.wildcards import matches, matches_every, matches_some, resolved, variables

FACTS = {"aws:username": "ann", "star": "*"}.get


@pytest.mark.parametrize(
    ("pattern", "text", "expected"),
    [
        ("photos/*", "photos/2024/cat.jpg", True),
        ("photos/*", "photo/cat.jpg", False),
        ("photos/?.jpg", "photos/a.jpg", True),
        ("photos/?.jpg", "photos/.jpg", False),
        ("*", "", True),
        ("", "a", False),
        ("a*a", "a", False),
        ("a*b*c", "a-b-b-c", True),
        ("*.txt", "a\nb.txt", True),
        ("[a-z]", "b", False),
        ("home/${aws:username}/*", "home/ann/x", True),
        ("home/${aws:username}/*", "home/bob/x", False),
        ("home/${star}/*", "home/bob/x", False),
        ("home/${star}/*", "home/*/x", True),
        ("home/${nobody}/*", "home/${nobody}/x", False),
        ("${*}${?}${$}", "*?$", True),
        ("${*}", "x", False),
    ],
)
def test_a_pattern(pattern, text, expected):
    assert matches(pattern, text, FACTS) is expected


def test_without_facts_a_variable_is_text():
    assert matches("${aws:username}", "${aws:username}")


@given(st.text("ab*?", max_size=8), st.text("ab", max_size=12))
def test_it_agrees_with_regular_expressions(pattern, text):
    assert matches(pattern, text) == bool(re.match(fnmatch.translate(pattern), text))


@pytest.mark.parametrize("seed", range(3))
def test_long_texts_and_variables_agree_with_regular_expressions(seed):
    """Each pattern is made from its text, so that many of them match."""
    rng, match_count = random.Random(seed), 0
    for _ in range(150):
        text = "".join(rng.choices("aab\u00e9", k=rng.choice((20, 127, 129, 400))))
        start = rng.randrange(len(text))
        value = text[start : start + rng.choice((0, 3, 40))]
        cuts = sorted(rng.sample(range(len(text)), 3))
        runs = [
            "".join(rng.choices((each, "?", "b"), (60, 20, 1))[0] for each in text[cut : cut + rng.randrange(12)])
            for cut in cuts
        ]
        runs.insert(sum(cut < start for cut in cuts), rng.choice(("${v}", "?${v}", "${v}?")))
        pattern = "*".join(["", *runs, ""])
        expected = re.match(fnmatch.translate(pattern.replace("${v}", value)), text) is not None
        assert matches(pattern, text, {"v": value}.get) == expected, (pattern, text, value)
        match_count += expected
    assert 20 < match_count < 130


def test_a_pattern_made_to_take_for_ever_does_not():
    """As CVE-2026-71190 did with a header: a regular expression would try every division of the text."""
    assert not matches("*a" * 40 + "b", "a" * 1024)


def test_variables():
    assert variables("a/${AWS:UserName}/${*}") == {"aws:username"}
    assert resolved("a-${aws:username}-*", FACTS) == "a-ann-*"
    assert resolved("a-${nobody}", FACTS) is None


def test_patterns_are_compared_with_all_texts_that_have_a_prefix():
    rng = random.Random(7)
    endings = ["".join(each) for count in range(6) for each in itertools.product("abc", repeat=count)]
    for _ in range(300):
        pattern = "".join(rng.choices("ab*?", k=rng.randrange(5)))
        prefix = "".join(rng.choices("ab", k=rng.randrange(4)))
        results = [matches(pattern, prefix + ending) for ending in endings]
        assert matches_some(pattern, prefix, FACTS) == any(results), (pattern, prefix)
        assert all(results) or not matches_every(pattern, prefix, FACTS), (pattern, prefix)


@pytest.mark.parametrize(
    ("pattern", "prefix", "every", "some"),
    [
        ("home/${aws:username}/*", "home/ann/x", True, True),
        ("home/${aws:username}/*", "home/ann", False, True),
        ("home/${aws:username}/*", "home/bob/", False, False),
        ("home/${missing}*", "home/", False, False),
        ("home/${*}", "home/*", False, True),
        ("*/public/*", "a/public/b", True, True),
    ],
)
def test_a_prefix_is_compared_after_variables_are_resolved(pattern, prefix, every, some):
    assert (matches_every(pattern, prefix, FACTS), matches_some(pattern, prefix, FACTS)) == (every, some)
