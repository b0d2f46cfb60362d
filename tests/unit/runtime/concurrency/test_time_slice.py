"""Long work in the hub's thread: others get their turns."""

import json

import pytest

from objstore.runtime import green
from objstore.runtime.concurrency.time_slice import AT_A_TIME, each_of, json_of


@pytest.fixture
def turns():
    """One item for each turn that somebody else has had."""
    taken = []

    def take():
        while True:
            taken.append(1)
            green.sleep(0)

    other = green.spawn(take)
    yield taken
    other.kill()


def test_json_with_many_objects(turns):
    rows = [{"name": f"o{number}", "deleted": 0} for number in range(10 * AT_A_TIME)]
    assert json_of(json.dumps(["merge_items", rows]).encode()) == ["merge_items", rows]
    assert len(turns) >= 10


def test_many_items(turns):
    assert each_of(str, range(10 * AT_A_TIME)) == [str(number) for number in range(10 * AT_A_TIME)]
    assert len(turns) >= 9


def test_an_error_is_that_of_json():
    with pytest.raises(json.JSONDecodeError):
        json_of(b'[{"name": ')
