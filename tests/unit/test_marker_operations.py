"""The CHECK operations on markers page through all data directories, and build paths only from valid names."""

import pytest

from objstore.backend.inventory.markers import MarkerOperations
from objstore.core.errors import BadRequest
from objstore.runtime.disk.devices import Devices

ONE, TWO = "1" * 32, "2" * 32


@pytest.fixture
def operations(tmp_path):
    (tmp_path / "d1").mkdir()
    return MarkerOperations(Devices(tmp_path, mount_check=False), lambda device, function: function(), {})


def test_pages_continue_across_data_directories(operations):
    for datadir in ("containers", "objects-1"):
        operations.mark("d1", datadir, [(ONE, ["a"]), (TWO, ["a", "b"])])
    operations.unmark("d1", "objects-1", [(TWO, ["a"])])
    first, following = operations.markers("d1", [], 3)
    assert first == [["containers", ONE], ["containers", TWO], ["objects-1", ONE]]
    assert operations.markers("d1", following, 3) == [[["objects-1", TWO]], None]
    assert operations.markers_of("d1", "objects-1", [TWO, "3" * 32]) == {TWO: ["b"]}


@pytest.mark.parametrize(
    ("datadir", "hash_hex", "name"), [("../objects", ONE, "a"), ("objects", "..", "a"), ("objects", ONE, "../a")]
)
def test_a_name_that_is_no_single_part_of_a_path_is_refused(operations, tmp_path, datadir, hash_hex, name):
    for change in (operations.mark, operations.unmark):
        with pytest.raises(BadRequest):
            change("d1", datadir, [(hash_hex, [name])])
    assert [each.name for each in tmp_path.rglob("*")] == ["d1"]
