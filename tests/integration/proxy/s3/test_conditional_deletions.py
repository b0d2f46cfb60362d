"""The conditions of DeleteObject and DeleteObjects in a bucket with versions."""

import pytest

LONG_AGO = "Fri, 01 Jan 2010 00:00:00 GMT"


def switch(s3, bucket, state):
    body = f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>".encode()
    assert s3("PUT", bucket, query={"versioning": ""}, body=body).status == 200


def versions(s3, bucket):
    """(id, LastModified) of every version and marker, newest first."""
    listing = s3("GET", bucket, query={"versions": ""})
    return list(zip(listing.texts("VersionId"), listing.texts("LastModified"), strict=True))


def delete_one(s3, bucket, version, size, modified):
    headers = {"x-amz-if-match-size": size} if size else {}
    headers |= {"x-amz-if-match-last-modified-time": modified} if modified else {}
    return s3("DELETE", bucket, "k", query={"versionId": version} if version else {}, headers=headers).code


def delete_many(s3, bucket, version, size, modified):
    given = {"VersionId": version, "Size": size, "LastModifiedTime": modified}
    elements = "".join(f"<{name}>{value}</{name}>" for name, value in given.items() if value)
    return "".join(s3.delete_many(bucket, f"<Object><Key>k</Key>{elements}</Object>").texts("Code"))


CASES = {
    # The history of the key (`-` is a deletion), which entry the request names counted from the newest, and its size.
    "current": (["Enabled", "a", "bb"], None, 2),
    "older-version": (["Enabled", "a", "bb"], 1, 1),
    "hidden-version": (["Enabled", "a", "-"], 1, 1),
    "null-version": (["a", "Enabled", "bb"], 1, 1),
    "current-marker": (["Enabled", "a", "-"], None, 0),
    "named-marker": (["Enabled", "-", "bb"], 1, 0),
    "null-marker": (["Enabled", "bb", "Suspended", "-"], 0, 0),
    "suspended": (["Enabled", "bb", "Suspended", "a"], None, 1),
}


@pytest.mark.sampled
@pytest.mark.parametrize("delete", [delete_one, delete_many])
@pytest.mark.parametrize("case", CASES)
def test_size_and_time_are_those_of_the_version_to_delete(s3, bucket, case, delete):
    history, named, size = CASES[case]
    for step in history:
        if step in ("Enabled", "Suspended"):
            switch(s3, bucket, step)
        elif step == "-":
            s3("DELETE", bucket, "k")
        else:
            s3("PUT", bucket, "k", body=step.encode())
    before = versions(s3, bucket)
    version, modified = before[named or 0]
    version = "" if named is None else version

    for wrong in ((str(size + 1), ""), ("", LONG_AGO), (str(size), LONG_AGO)):
        assert delete(s3, bucket, version, *wrong) == "PreconditionFailed"
    assert versions(s3, bucket) == before
    assert delete(s3, bucket, version, str(size), modified) == ""
    if named is not None:
        assert versions(s3, bucket) == [each for each in before if each[0] != version]
        assert delete(s3, bucket, version, "99", LONG_AGO) == "", "a version that is gone counts as deleted"
    else:
        assert s3("GET", bucket, "k").code == "NoSuchKey"


@pytest.mark.long
def test_a_delete_marker_matches_no_etag(s3, bucket):
    switch(s3, bucket, "Enabled")
    s3("PUT", bucket, "k")
    s3("DELETE", bucket, "k")
    assert s3("DELETE", bucket, "k", headers={"if-match": "*"}).code == "PreconditionFailed"
    assert len(versions(s3, bucket)) == 2


@pytest.mark.sampled
@pytest.mark.parametrize("size", ["-1", "one", "9" * 20])
def test_a_size_that_is_no_number_is_refused(s3, bucket, size):
    s3("PUT", bucket, "k")
    assert delete_one(s3, bucket, "", size, "") == "InvalidArgument"
