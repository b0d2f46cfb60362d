"""The record of the drives' hardware, and its lines in status."""

import json

from objstore.cluster.status.hardware import HardwareRecorder, failed_drive_lines, recorded_hardware
from objstore.runtime.host.block_devices import hardware_of

DISK = {"device": "/dev/sdb", "model": "WD40EFRX", "serial": "WD-1"}


def failed(*entries):
    rows = [{"node": "n1", "drive": f"d{at}", "hardware": entry} for at, entry in enumerate(entries, 1)]
    return failed_drive_lines({"failed_drives": rows})


def test_the_record_outlasts_the_drive_and_a_restart_and_a_replacement_renews_it(tmp_path):
    drive, cache = tmp_path / "d1", tmp_path / "cache"
    drive.mkdir()
    recorder, actual = HardwareRecorder(drive, cache), hardware_of(drive)
    recorder.observe(is_usable=True)
    assert recorded_hardware(cache) == {"d1": actual}

    (cache / "hardware.recon").write_text(json.dumps({"d1": {"mount_point": "/old", "disks": [DISK]}}))
    recorder.observe(is_usable=True)
    recorder.observe(is_usable=False)
    HardwareRecorder(drive, cache).observe(is_usable=False)
    assert recorded_hardware(cache)["d1"].disks[0].serial == "WD-1"

    recorder.observe(is_usable=True)
    assert recorded_hardware(cache) == {"d1": actual}


def test_a_drive_that_fails_during_the_inspection_is_not_recorded(tmp_path):
    HardwareRecorder(tmp_path / "gone", tmp_path).observe(is_usable=True)
    assert recorded_hardware(tmp_path) == {}


def test_status_names_what_is_known_of_each_failed_drive():
    virtual = {"device": "/dev/vdb", "model": "", "serial": ""}
    assert failed({"mount_point": "/mnt/a", "disks": [DISK, virtual]}, {"mount_point": "/b\n", "disks": []}) == [
        "Failed:   drive n1/d1 was last seen at /mnt/a on /dev/sdb, model WD40EFRX, serial number WD-1; on /dev/vdb",
        "Failed:   drive n1/d2 was last seen at /b",
    ]


def test_status_skips_unknown_hardware_and_stays_short():
    assert failed(None, "text", {"mount_point": "/a", "disks": [{}]}) == failed_drive_lines({}) == []
    lines = failed(*[{"mount_point": "/a\x1b[2J", "disks": [DISK]}] * 8)
    assert len(lines) == 6 and "3 more" in lines[-1] and all(map(str.isprintable, lines))
