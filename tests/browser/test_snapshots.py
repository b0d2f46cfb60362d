"""Snapshots and their schedule in the console."""

import pytest

pytestmark = pytest.mark.long


def test_a_snapshot_is_created_scheduled_and_deleted(owner, ask):
    ask("PUT", "/album", headers={"X-Versions-Enabled": "true"})
    owner.goes_to("#/in/album")
    owner.presses("Settings")
    owner.presses("Edit snapshots")
    owner.presses("Create a snapshot")
    owner.types("Name", "monday")
    owner.presses("Create")
    owner.sees("readable as the bucket album--monday-s3alias")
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
