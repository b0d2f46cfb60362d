"""Exercises typical uses of MinIO's SDK. Runs in a Python with minio: ADDRESS ACCESS SECRET FOLDER."""

import hashlib
import io
import os
import sys
from pathlib import Path

from minio import Minio
from minio.commonconfig import CopySource
from minio.credentials import AssumeRoleProvider
from minio.deleteobjects import DeleteObject
from minio.error import S3Error

BUCKET = "by-minio"
MIB = 1 << 20


def main(address, access, secret, folder):
    client = Minio(address, access_key=access, secret_key=secret, region="us-east-1", secure=False)
    assert not client.bucket_exists(BUCKET)
    client.make_bucket(BUCKET)
    large = Path(folder) / "large"
    large.write_bytes(os.urandom(12 * MIB))
    client.fput_object(BUCKET, "large", str(large), part_size=5 * MIB, metadata={"colour": "blue"})
    client.fget_object(BUCKET, "large", str(large) + "-back")
    assert hashes(large) == hashes(Path(str(large) + "-back"))
    assert client.stat_object(BUCKET, "large").metadata["x-amz-meta-colour"] == "blue"
    names = [f"ü/{number}" for number in range(5)]
    for name in names:
        client.put_object(BUCKET, name, io.BytesIO(name.encode()), -1, part_size=5 * MIB)
    assert [found.object_name for found in client.list_objects(BUCKET, "ü/", recursive=True)] == names
    client.copy_object(BUCKET, "copy", CopySource(BUCKET, names[2]))
    assert client.get_object(BUCKET, "copy").read() == names[2].encode()
    assert client.get_object(BUCKET, "large", offset=5, length=7).read() == large.read_bytes()[5:12]
    keys = AssumeRoleProvider(sts_endpoint=f"http://{address}", access_key=access, secret_key=secret)
    client = Minio(address, credentials=keys, region="us-east-1", secure=False)
    assert client.get_object(BUCKET, "copy").read() == names[2].encode()
    try:
        client.stat_object(BUCKET, "missing")
    except S3Error as error:
        assert error.code == "NoSuchKey"
    everything = [DeleteObject(found.object_name) for found in client.list_objects(BUCKET, recursive=True)]
    assert list(client.remove_objects(BUCKET, everything)) == []
    client.remove_bucket(BUCKET)


def hashes(path):
    return hashlib.md5(path.read_bytes()).hexdigest()


if __name__ == "__main__":
    main(*sys.argv[1:])
