"""Options anywhere on a command line."""

import argparse

import pytest

from objstore.cli.parsing import parse_arguments
from tests.support.cluster import objstore


def parser():
    made = argparse.ArgumentParser()
    made.add_argument("place")
    made.add_argument("tags", nargs="*")
    made.add_argument("--remove", action="append", default=[])
    made.add_argument("--json", action="store_true")
    return made


@pytest.mark.parametrize(
    ("line", "place", "tags", "remove"),
    [
        ("x a b --remove c", "x", ["a", "b"], ["c"]),
        ("x --remove c a b", "x", ["a", "b"], ["c"]),
        ("x a --remove c b", "x", ["a", "b"], ["c"]),
        ("--remove c x", "x", [], ["c"]),
        ("x --remove c -- a", "x", ["a"], ["c"]),
        ("--remove c -- -x -a", "-x", ["-a"], ["c"]),
        ("x -- --remove", "x", ["--remove"], []),
    ],
)
def test_options_may_stand_anywhere(line, place, tags, remove):
    found = parse_arguments(parser(), line.split())
    assert (found.place, found.tags, found.remove) == (place, tags, remove)


@pytest.mark.parametrize("line", ["", "x --burn", "x --remove"])
def test_wrong_usage_is_exit_code_2(line, capsys):
    with pytest.raises(SystemExit) as raised:
        parse_arguments(parser(), line.split())
    assert raised.value.code == 2 and "usage:" in capsys.readouterr().err


def test_a_user_may_be_named_behind_the_options(tmp_path):
    """An argument that may be left out is another of the kind."""
    assert objstore("init", tmp_path / "c", "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)[0] == 0
    assert objstore("user", "add", tmp_path / "c", "--no-groups", "photos:bob")[0] == 0
    assert "photos:bob" in objstore("user", "list", tmp_path / "c")[1]
