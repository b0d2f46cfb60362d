"""The snapshots of a bucket, through the operations of s3/operations/snapshots.py. The functions raise ClientError."""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.client.s3 import S3Client, response_document
from objstore.core.snapshots import SCHEDULE_FIELDS, SnapshotSchedule


class ListedSnapshot(NamedTuple):
    """bucket: The name under which S3 clients read it. created: The time in ISO format."""

    name: str
    bucket: str
    created: str
    is_scheduled: bool
    is_ready: bool


def read_snapshots(s3: S3Client, bucket: str) -> tuple[list[ListedSnapshot], SnapshotSchedule | None]:
    root = response_document(s3.request("GET", bucket, {"snapshots": ""}).body, "ListSnapshotsResult")
    listed = [
        ListedSnapshot(
            each.findtext("Name", ""),
            each.findtext("Bucket", ""),
            each.findtext("CreationDate", ""),
            each.findtext("IsScheduled") == "true",
            each.findtext("IsReady") == "true",
        )
        for each in root.findall("Snapshot")
    ]
    numbers = [int(root.findtext(f"Schedule/{name}", "0")) for name in SCHEDULE_FIELDS.values()]
    return listed, SnapshotSchedule(*numbers) if any(numbers) else None


def create_snapshot(s3: S3Client, bucket: str, name: str) -> None:
    _change(s3, "PUT", bucket, {"snapshots": "", "name": name})


def delete_snapshot(s3: S3Client, bucket: str, name: str) -> None:
    _change(s3, "DELETE", bucket, {"snapshots": "", "name": name})


def write_schedule(s3: S3Client, bucket: str, schedule: SnapshotSchedule | None) -> None:
    numbers = dict(zip(SCHEDULE_FIELDS, map(str, schedule or ()), strict=False))
    _change(s3, "DELETE" if schedule is None else "PUT", bucket, {"snapshot-schedule": "", **numbers})


def _change(s3: S3Client, method: str, bucket: str, query: Mapping[str, str]) -> None:
    read_snapshots(s3, bucket)  # An earlier release would take the request for one that creates or deletes the bucket.
    s3.request(method, bucket, query)
