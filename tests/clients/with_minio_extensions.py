"""Uploads archives and lists metadata with MinIO's SDK, and prints what it finds as JSON.

python with_minio_extensions.py HOST:PORT ACCESS SECRET
"""

import io
import json
import sys

from minio import Minio
from minio.commonconfig import SnowballObject, Tags

client = Minio(sys.argv[1], sys.argv[2], sys.argv[3], secure=False, region="us-east-1")
client.make_bucket("sdk")
for is_compressed in (False, True):
    contents = {f"{is_compressed}/{name}": name.encode() * size for name, size in (("a.txt", 1), ("b/c", 100_000))}
    files = [SnowballObject(name, data=io.BytesIO(data), length=len(data)) for name, data in contents.items()]
    client.upload_snowball_objects("sdk", files, compression=is_compressed)
tags = Tags.new_object_tags()
tags["a"] = "b"
client.put_object("sdk", "tagged", io.BytesIO(b"x"), 1, metadata={"Dark-Colour": "red"}, tags=tags)
listed = client.list_objects("sdk", recursive=True, include_user_meta=True)
print(json.dumps({each.object_name: [each.etag, each.size, each.metadata, each.tags] for each in listed}))
