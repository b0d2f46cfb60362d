"""Finding a directory's disks in trees that have the layout of sysfs for SATA, NVMe, virtio, and LVM on RAID."""

import os
from types import SimpleNamespace

import pytest

from objstore.runtime.disk.disk_names import disk_names
from objstore.runtime.host import block_devices
from objstore.runtime.host.block_devices import DriveHardware, PhysicalDisk, hardware_of

SATA = {"dev": b"8:16\n", "device/model": b"WDC WD40EFRX-68N\n", "device/vpd_pg80": b"\0\x80\0\x14     WD-WCC7K1234567"}
NVME = {"dev": b"259:0\n", "device/model": b"Samsung SSD 980 1TB     \n", "device/serial": b"S649NF0R123456   \n"}


class Machine:
    """A root with proc, sys and run, on which the drive is mounted at `point`."""

    def __init__(self, root):
        self.root, self.point, self.number = root, root / "mnt" / "usb disk", 0
        for path in ("proc", "sys/dev/block", "sys/class/block", "run/udev/data", "mnt/usb disk/data"):
            (root / path).mkdir(parents=True)

    def add(self, name, files, members=()):
        block = self.root / "sys/devices" / name
        for path, content in files.items():
            (block / path).parent.mkdir(parents=True, exist_ok=True)
            (block / path).write_bytes(content)
        for member in members:
            (block / "slaves").mkdir(exist_ok=True)
            (block / "slaves" / member.name).symlink_to(member)
        (self.root / "sys/dev/block" / files["dev"].decode().strip()).symlink_to(block)
        (self.root / "sys/class/block" / block.name).symlink_to(block)
        return block

    def inspect(self, source, major, minor):
        point = str(self.point).replace(" ", "\\040")
        lines = ["/dev/sda1 / ext4", f"/dev/hidden {point} xfs", f"{source} {point} xfs", f"none {point}/dat tmpfs"]
        (self.root / "proc/mounts").write_text("".join(f"{line} rw 0 0\n" for line in lines))
        self.number = os.makedev(major, minor)
        return hardware_of(self.point / "data", self.root)

    def names(self, source, major, minor, kind="xfs"):
        self.inspect(source, major, minor)
        point = str(self.point).replace(" ", "\\040")
        (self.root / "proc/self").mkdir(exist_ok=True)
        (self.root / "proc/self/mountinfo").write_text(f"9 1 {major}:{minor} / {point} rw - {kind} {source} rw\n")
        return disk_names(self.point / "data", self.root)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    found = Machine(tmp_path)
    # Only a real mount could give a directory another device number.
    system = SimpleNamespace(**{**vars(os), "stat": lambda path: SimpleNamespace(st_dev=found.number)})
    monkeypatch.setattr(block_devices, "os", system)
    return found


def test_a_partition_leads_to_its_disk(machine):
    machine.add("sdb", SATA)
    machine.add("sdb/sdb1", {"dev": b"8:17\n", "partition": b"1\n"})
    disk = PhysicalDisk("/dev/sdb", "WDC WD40EFRX-68N", "WD-WCC7K1234567")
    assert machine.inspect("/dev/sdb1", 8, 17) == DriveHardware(str(machine.point), (disk,))


def test_udev_has_the_complete_model(machine):
    machine.add("sdb", SATA)
    (machine.root / "run/udev/data/b8:16").write_text("S:disk/by-id/x\nE:ID_MODEL=WDC_WD40EFRX-68N32N0\n")
    assert machine.inspect("/dev/sdb", 8, 16).disks == (("/dev/sdb", "WDC WD40EFRX-68N32N0", "WD-WCC7K1234567"),)


def test_a_virtual_disk_has_no_model_and_control_characters_are_dropped(machine):
    machine.add("vdb", {"dev": b"254:16\n", "serial": b"vol-\x1b12\0"})
    assert machine.inspect("/dev/vdb", 254, 16).disks == (("/dev/vdb", "", "vol-12"),)


def test_a_logical_volume_on_an_array_names_every_member(machine):
    array = machine.add("md0", {"dev": b"9:0\n"}, [machine.add("sdb", SATA), machine.add("nvme0n1", NVME)])
    machine.add("dm-0", {"dev": b"253:0\n"}, [array])
    serials = [disk.serial for disk in machine.inspect("/dev/mapper/data", 253, 0).disks]
    assert serials == ["S649NF0R123456", "WD-WCC7K1234567"]


def test_btrfs_is_found_by_the_source_of_its_mount(machine):
    machine.add("nvme0n1", NVME)
    assert machine.inspect("/dev/nvme0n1", 0, 41).disks == (("/dev/nvme0n1", "Samsung SSD 980 1TB", "S649NF0R123456"),)


def test_a_file_system_without_a_block_device_has_only_a_mount_point(machine):
    assert machine.inspect("tank/data", 0, 41) == DriveHardware(str(machine.point), ())


def test_a_disk_that_has_vanished_under_its_mount_is_an_error(machine):
    with pytest.raises(FileNotFoundError):
        machine.inspect("/dev/sdb1", 8, 17)


def test_partitions_volumes_and_subvolumes_have_the_names_of_their_disks(machine):
    machine.add("sdb", SATA)
    first, second = (machine.add(f"sdb/sdb{n}", {"dev": b"8:%d\n" % (16 + n), "partition": b"1\n"}) for n in (1, 2))
    other = machine.add("nvme0n1", NVME)
    machine.add("dm-0", {"dev": b"253:0\n"}, [second])
    assert machine.names("/dev/sdb1", 8, 17) == machine.names("/dev/mapper/lv", 253, 0) == {"sdb"}
    assert machine.names("/dev/sdb1", 0, 51, "btrfs") == machine.names("/dev/sdb1", 0, 52, "btrfs") == {"sdb"}
    (devices := machine.root / "sys/fs/btrfs/uuid/devices").mkdir(parents=True)
    for member in first, other:
        (devices / member.name).symlink_to(member)
    assert machine.names("/dev/sdb1", 0, 51, "btrfs") == {"sdb", "nvme0n1"}


@pytest.mark.parametrize(
    ("source", "kind", "names"),
    [
        ("tank/a", "zfs", {"zfs:tank"}),
        ("none", "tmpfs", {"tmpfs:0:51"}),
        ("server:/a", "nfs4", set()),
        ("overlay", "overlay", set()),
    ],
)
def test_without_a_block_device_only_pools_and_memory_are_known(machine, source, kind, names):
    assert machine.names(source, 0, 51, kind) == names
