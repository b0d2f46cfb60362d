"""Which folders share their space. tests/clients/test_minio_leftovers.py has a real Btrfs with snapshots."""

import os

from objstore.runtime.disk.shared_space import SpacePool


def pools(tmp_path, mounts):
    """mounts: The device, the type and the source of each folder."""
    lines = ["1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"]
    for name, (device, kind, source) in mounts.items():
        (tmp_path / name / "drive").mkdir(parents=True, exist_ok=True)
        point = str(tmp_path.resolve() / name).replace(" ", r"\040")
        lines.append(f"2 1 {device} / {point} rw shared:1 - {kind} {source} rw\n")
    (tmp_path / "mountinfo").write_text("".join(lines))
    return [SpacePool.of(tmp_path / name / "drive", tmp_path / "mountinfo") for name in mounts]


def test_the_datasets_of_one_pool_and_the_mounts_of_one_file_system_share_their_space(tmp_path):
    mounts = {"a": ("0:41", "zfs", "tank/a"), "b b": ("0:42", "zfs", "tank/x/b"), "c": ("0:43", "zfs", "other")}
    mounts |= {"d": ("0:50", "btrfs", "/dev/sdb"), "e": ("0:50", "btrfs", "/dev/sdb"), "e/f": ("0:51", "tmpfs", "none")}
    assert [each.name for each in pools(tmp_path, mounts)] == ["tank", "tank", "other", "0:50", "0:50", "0:51"]


def test_neither_a_file_with_a_second_name_nor_one_in_a_dataset_with_snapshots_frees_anything(tmp_path):
    (tmp_path / "b/.zfs/snapshot/daily").mkdir(parents=True)
    plain, snapshotted = pools(tmp_path, {"a": ("0:41", "zfs", "tank/a"), "b": ("0:42", "zfs", "tank/b")})
    file = tmp_path / "file"
    file.write_bytes(os.urandom(8192))
    assert plain.freed_bytes(str(file)) == file.stat().st_blocks * 512 and snapshotted.freed_bytes(str(file)) == 0
    os.link(file, tmp_path / "second name")
    assert plain.freed_bytes(str(file)) == 0
