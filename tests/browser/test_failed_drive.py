"""The hardware of a failed drive, in the console and in `objstore status`."""

import json

import pytest

from objstore.cluster.status.hardware import recorded_hardware
from objstore.runtime.host.block_devices import hardware_of
from tests.support.cluster import Cluster, until


@pytest.mark.long
def test_a_failed_drive_shows_the_hardware_that_was_recorded_while_it_worked(person, tmp_path):
    with Cluster(tmp_path / "c", nodes=3, replicas=3, has_console=True) as cluster:
        root, cache, drive = cluster.directory.root, cluster.directory.cache("n2"), cluster.device_path("n2")
        actual = hardware_of(drive)
        until(lambda: recorded_hardware(cache) == {"d1": actual}, "the node has recorded its drive")
        assert "Failed:" not in cluster.objstore("status", root)[1]
        drive.rename(tmp_path / "pulled")
        assert f"drive n2/d1 was last seen at {actual.mount_point}" in cluster.objstore("status", root)[1]

        # The test's own file system may have no disk with a model and a serial number.
        disk = {"device": "/dev/sdc", "model": "<b>WD40EFRX", "serial": "WD-WCC7K1"}
        (cache / "hardware.recon").write_text(json.dumps({"d1": {"mount_point": "/mnt/b", "disks": [disk]}}))
        line = "drive n2/d1 was last seen at /mnt/b on /dev/sdc, model <b>WD40EFRX, serial number WD-WCC7K1\n"
        assert line in cluster.objstore("status", root)[1] and line in cluster.objstore("status", root, "--all")[1]
        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Status")
        facts = "Mount point\n/mnt/b\nDevice\n/dev/sdc\nModel\n<b>WD40EFRX\nSerial number\nWD-WCC7K1"
        person.sees(facts)
        person.follows("Overview")
        person.presses("Drive n2/d1")
        person.sees(facts)
        assert person.complaints() == []
