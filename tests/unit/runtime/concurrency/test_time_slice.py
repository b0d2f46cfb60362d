"""Long work in the hub's thread yields to other green threads."""

import json

import pytest

from objstore.runtime import green
from objstore.runtime.concurrency.time_slice import ROWS_PER_SLICE, yielding_json_loads, yielding_map


@pytest.fixture
def turns():
    """Records one item each time another green thread runs."""
    taken = []

    def take():
        while True:
            taken.append(1)
            green.sleep(0)

    other = green.spawn(take)
    yield taken
    other.kill()


def test_json_with_many_objects(turns):
    rows = [{"name": f"o{number}", "deleted": 0} for number in range(10 * ROWS_PER_SLICE)]
    assert yielding_json_loads(json.dumps(["merge_items", rows]).encode()) == ["merge_items", rows]
    assert len(turns) >= 10


def test_many_items(turns):
    assert yielding_map(str, range(10 * ROWS_PER_SLICE)) == [str(number) for number in range(10 * ROWS_PER_SLICE)]
    assert len(turns) >= 9


def test_an_error_is_that_of_json():
    with pytest.raises(json.JSONDecodeError):
        yielding_json_loads(b'[{"name": ')
