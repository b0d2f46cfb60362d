"""Snapshots and their schedule in the console."""

import pytest

from tests.support.cluster import until

pytestmark = pytest.mark.long


def test_a_snapshot_is_created_scheduled_and_deleted(owner, ask):
    ask("PUT", "/album", headers={"X-Versions-Enabled": "true"})
    ask("PUT", "/album/photo.txt", b"then")
    owner.goes_to("#/in/album")
    owner.presses("Settings")
    owner.presses("Edit snapshots")
    owner.presses("Create a snapshot")
    owner.types("Name", "monday")
    owner.presses("Create")
    owner.sees("readable as the bucket album--monday-s3alias")
    ask("PUT", "/album/photo.txt", b"now")
    ask("PUT", "/album/later", b"")
    owner.presses("Browse monday")
    owner.presses("Download photo.txt")
    saved = owner.downloads / "photo.txt"
    until(lambda: saved.exists() and saved.read_bytes() == b"then", "the snapshot's version is saved")
    assert "later" not in owner.page()
    owner.presses("Close")
    owner.presses("Edit the schedule")
    owner.chooses_option("Create a snapshot", "Every day")
    owner.types("Days to keep them", "7")
    owner.presses("Save")
    owner.sees("a new one every day")
    assert b"<KeepSeconds>604800</KeepSeconds>" in ask("GET", "/album", query="?s3=snapshots")[2]
    owner.presses("Delete monday")
    owner.presses("Delete")
    owner.sees_no("album--monday-s3alias")
    assert b"monday" not in ask("GET", "/album", query="?s3=snapshots")[2]
    assert owner.complaints() == []
