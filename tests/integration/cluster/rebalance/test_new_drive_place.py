"""The command and the console's API accept the same places for a new drive, and create nothing for any other."""

import shutil
from contextlib import ExitStack

import pytest

from objstore.cluster.directory import ClusterDirectory
from tests.integration.console.conftest import asking
from tests.support.cluster import objstore
from tests.support.mounts import Mount


def created(root, *drives):
    code, _, error = objstore("init", root, "--port", 0, "--part-power", 3, "--replicas", 2, "--drives", *drives)
    assert code == 0, error
    return ClusterDirectory(root)


def assert_refused(directory, tmp_path, drive, why):
    ask, before = asking(directory), sorted(tmp_path.rglob("*"))
    for words, change in (["add", "n1", drive], {"drive": drive}), (["replace", "n1", "a", drive], {"by": drive}):
        code, _, error = objstore("drive", words[0], directory.root, *words[1:], "--yes")
        assert code == 1 and why in error
        body = {"action": words[0], "node": "n1", "drive": "a", "version": 1} | change
        for route in "drive-plans", "drive-changes":
            status, response = ask("POST", route, body)
            assert status == 409 and why in response["error"]
    assert sorted(tmp_path.rglob("*")) == before


def test_a_name_or_a_mistyped_path_creates_nothing(tmp_path):
    directory = created(tmp_path / "c", tmp_path / "a", tmp_path / "b")
    assert_refused(directory, tmp_path, "e", "give the path")
    assert_refused(directory, tmp_path, str(tmp_path / "typo"), "does not exist")


@pytest.mark.long
def test_a_folder_on_the_system_disk_or_on_a_drive_in_use_is_no_new_drive(tmp_path):
    with ExitStack() as stack:
        a, b = (stack.enter_context(Mount(tmp_path, tmp_path / name, "ext4", 32 << 20)).point for name in "ab")
        directory = created(tmp_path / "c", a, b)
        inner = b / "objstore-data" / "inner"
        for folder, why in (tmp_path / "e", "nothing is mounted"), (b / "e", "on the drive n1/b"), (inner, "is inside"):
            folder.mkdir()
            assert_refused(directory, tmp_path, str(folder), why)


@pytest.mark.long
def test_the_console_links_a_path_only_when_it_applies_an_acceptable_plan(tmp_path):
    directory, new = created(tmp_path / "c", tmp_path / "a", tmp_path / "b"), tmp_path / "other" / "a"
    ask, change = asking(directory), {"action": "add", "node": "n1", "drive": str(new)}
    (new / "objstore-data" / "objects" / "7").mkdir(parents=True)
    plan = ask("POST", "drive-plans", change)[1]
    assert plan["command"].endswith(f"n1 {new}") and "on the file system of another drive" in plan["notes"][-1]
    assert "plan again" in ask("POST", "drive-changes", change | {"version": 9, "may_have_data": True})[1]["error"]
    assert "already holds partitions" in ask("POST", "drive-changes", change | {"version": 1})[1]["error"]
    assert len(list((directory.nodes / "n1").iterdir())) == 2
    shutil.rmtree(new / "objstore-data")
    assert ask("POST", "drive-changes", change | {"version": 1}) == (200, {"version": 2})
    assert (directory.nodes / "n1" / "d3").readlink() == new / "objstore-data"


@pytest.mark.long
def test_the_console_takes_a_new_drive_into_use_at_the_old_place(tmp_path):
    directory = created(tmp_path / "c", tmp_path / "a", tmp_path / "b")
    ask, change = asking(directory), {"action": "replace", "node": "n1", "drive": "a", "by": str(tmp_path / "a")}
    assert "already in use" in ask("POST", "drive-plans", change)[1]["refusals"][0]
    shutil.rmtree(tmp_path / "a" / "objstore-data")
    assert "would fill the new n1/a" in ask("POST", "drive-plans", change)[1]["notes"][0]
    assert not any((tmp_path / "a").iterdir())
    assert ask("POST", "drive-changes", change | {"version": 1})[0] == 200
    assert (directory.nodes / "n1" / "a").is_dir()
