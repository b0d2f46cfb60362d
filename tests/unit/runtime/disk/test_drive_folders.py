"""A write that is under way when its drive vanishes does not create the drive's folder again."""

import os

import pytest

from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs


@pytest.mark.parametrize("create", [Fs().make_directories, Fs().create_directories], ids=["synced", "unsynced"])
@pytest.mark.parametrize("root", ["link", "node"])
def test_a_vanished_drive_is_not_created_as_a_parent(tmp_path, create, root):
    (tmp_path / "node/d1").mkdir(parents=True)
    (tmp_path / "link").symlink_to("node")
    drive = Devices(tmp_path / "link", False).path("d1")
    create(f"{tmp_path}/{root}/d1/objects/1")
    os.rename(drive, tmp_path / "unplugged")
    with pytest.raises(FileNotFoundError, match="the drive has vanished"):
        create(f"{tmp_path}/{root}/d1/objects/2")
    assert os.listdir(tmp_path / "node") == [] and (tmp_path / "unplugged/objects/1").is_dir()
