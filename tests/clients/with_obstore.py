"""Exercises the object_store crate through obstore. The keys, the endpoint and its authority are in the environment."""

import os
import random
import urllib.request
from datetime import timedelta

import botocore.session
import obstore
import pytest
from obstore.exceptions import AlreadyExistsError, NotModifiedError, PreconditionError
from obstore.store import S3Store

REGION = "us-east-1"
MIB = 1 << 20
NAMES = ["plain", "a b+c", "größe/日本", "deep/er/est", "100%", "a=1&b=2"]
LARGE = random.Random(1).randbytes(11 * MIB)


def store_of(bucket, **settings):
    return S3Store(bucket, endpoint=os.environ["AWS_ENDPOINT_URL"], region=REGION, **settings)


def read(store, name, **options):
    return bytes(obstore.get(store, name, options=options).bytes())


def names_in(store, **options):
    return [each["path"] for each in obstore.list(store, **options).collect()]


def writes_lists_copies_and_deletes(store):
    for name in NAMES:
        obstore.put(store, name, name.encode())
        obstore.copy(store, name, f"copies/{name}")
        obstore.rename(store, f"copies/{name}", f"moved/{name}")
        assert read(store, f"moved/{name}") == name.encode()
    assert names_in(store) == sorted([*NAMES, *(f"moved/{name}" for name in NAMES)])
    assert names_in(store, offset="moved/plain") == ["plain"]
    assert obstore.list_with_delimiter(store)["common_prefixes"] == ["deep", "größe", "moved"]
    obstore.delete(store, [*names_in(store), "missing"])
    assert names_in(store) == []
    with pytest.raises(FileNotFoundError):
        obstore.copy(store, "missing", "target")


def commits_with_conditions(store):
    """Icechunk and Delta Lake commit in this way."""
    first = obstore.put(store, "ref", b"1", mode="create")
    with pytest.raises(AlreadyExistsError):
        obstore.put(store, "ref", b"other", mode="create")
    second = obstore.put(store, "ref", b"2", mode={"e_tag": first["e_tag"]})
    for name in ("ref", "missing"):
        with pytest.raises(PreconditionError):
            obstore.put(store, name, b"other", mode={"e_tag": first["e_tag"]})
    with pytest.raises(NotModifiedError):
        read(store, "ref", if_none_match=second["e_tag"])
    with pytest.raises(PreconditionError):
        read(store, "ref", if_match=first["e_tag"])
    obstore.copy(store, "ref", "backup", overwrite=False)
    obstore.put(store, "ref", b"3")
    with pytest.raises(AlreadyExistsError):
        obstore.copy(store, "ref", "backup", overwrite=False)
    assert read(store, "backup") == b"2"
    assert first["version"] is None or read(store, "ref", version=first["version"]) == b"1"


def moves_large_objects(store):
    attributes = {"Content-Type": "text/x-note", "Cache-Control": "no-store", "colour": "blue"}
    obstore.put(store, "large", LARGE, use_multipart=True, attributes=attributes, tags={"kind": "a b"})
    obstore.copy(store, "large", "large copy")
    assert obstore.get(store, "large copy").attributes == attributes
    assert read(store, "large copy") == LARGE
    ranges = obstore.get_ranges(store, "large", starts=[0, 5 * MIB - 1], ends=[10, 5 * MIB + 1])
    assert list(map(bytes, ranges)) == [LARGE[:10], LARGE[5 * MIB - 1 : 5 * MIB + 1]]
    assert read(store, "large", range={"suffix": 3}) == LARGE[-3:]
    obstore.put(store, "empty", b"", use_multipart=True)
    assert obstore.head(store, "empty")["size"] == 0


def presigns(store):
    for method, body in (("PUT", b"by link"), ("GET", None)):
        url = obstore.sign(store, method, "a b+c", timedelta(minutes=10))
        with urllib.request.urlopen(urllib.request.Request(url, body, method=method), timeout=60) as response:
            content = response.read()
    assert content == b"by link"


def main():
    s3 = botocore.session.get_session().create_client("s3", REGION)
    variants = {
        "plain": {},
        "versioned": {},
        "checksums": {"checksum_algorithm": "SHA256"},
        "unsigned": {"unsigned_payload": True},
    }
    for bucket, settings in variants.items():
        s3.create_bucket(Bucket=bucket)
        if bucket == "versioned":
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        store = store_of(bucket, copy_if_not_exists="multipart", **settings)
        for job in (writes_lists_copies_and_deletes, commits_with_conditions, moves_large_objects, presigns):
            print(bucket, job.__name__, flush=True)
            job(store)


if __name__ == "__main__":
    main()
