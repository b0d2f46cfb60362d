"""DeleteObject and DeleteObjects over real storage servers."""

import pytest

from tests.support.object_filters import fails

ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def outcomes(answer):
    """(Deleted or Error, {element: text}) of each object, in order of their keys."""
    found = [(each.tag, {part.tag: part.text for part in each if part.tag != "Message"}) for each in answer.xml]
    return sorted(found, key=lambda each: each[1]["Key"])


def keys(s3, bucket):
    return [each.findtext("Key") for each in s3("GET", bucket).xml.findall("Contents")]


CONDITIONS = {
    "etag": ({"if-match": '"0cc175b9c0f1b6a831c399e269772661"'}, ""),
    "bare-etag": ({"if-match": "0cc175b9c0f1b6a831c399e269772661"}, ""),
    "any": ({"if-match": "*"}, ""),
    "another-etag": ({"if-match": '"x"'}, "PreconditionFailed"),
    "size": ({"x-amz-if-match-size": "1"}, ""),
    "another-size": ({"x-amz-if-match-size": "2"}, "PreconditionFailed"),
    "another-time": ({"x-amz-if-match-last-modified-time": "Fri, 01 Jan 2010 00:00:00 GMT"}, "PreconditionFailed"),
    "no-time": ({"x-amz-if-match-last-modified-time": "soon"}, "InvalidArgument"),
    "not-served": ({"if-none-match": "*"}, "NotImplemented"),
}


@pytest.mark.long
@pytest.mark.parametrize("condition", CONDITIONS)
def test_an_object_goes_only_when_it_is_the_one_that_is_meant(s3, bucket, condition):
    headers, code = CONDITIONS[condition]
    s3("PUT", bucket, "o", body=b"a")
    assert s3("DELETE", bucket, "o", headers=headers).code == code
    assert keys(s3, bucket) == (["o"] if code else [])


def test_a_time_is_that_of_last_modified(s3, bucket):
    s3("PUT", bucket, "o", body=b"a")
    modified = s3("HEAD", bucket, "o").headers["last-modified"]
    assert s3("DELETE", bucket, "o", headers={"x-amz-if-match-last-modified-time": modified}).status == 204


def test_what_is_not_there_has_no_etag_and_any_size(s3, bucket):
    assert s3("DELETE", bucket, "o", headers={"if-match": "*"}).code == "NoSuchKey"
    assert s3("DELETE", bucket, "o", headers={"x-amz-if-match-size": "1"}).status == 204


@pytest.mark.long
def test_many_objects_go_by_one_request(s3, bucket):
    for number in range(20):
        s3("PUT", bucket, f"o{number:02}")
    answer = s3.delete_many(bucket, [(f"o{number:02}", "") for number in range(1, 25)])
    assert outcomes(answer) == [("Deleted", {"Key": f"o{number:02}"}) for number in range(1, 25)]
    assert keys(s3, bucket) == ["o00"]


def test_each_object_has_its_own_outcome(s3, site, bucket):
    for key in ("a", "b", "c"):
        s3("PUT", bucket, key)
    site.faults.append(fails("DELETE", f"{bucket}/b"))
    objects = (
        "<Object><Key>a</Key></Object><Object><Key>b</Key></Object><Object><Key>c</Key><ETag>x</ETag></Object>"
        "<Object><Key>d</Key><ETag>x</ETag></Object><Object><Key>e</Key><VersionId>x</VersionId></Object>"
        f"<Object><Key>{'f' * 1025}</Key></Object>"
    )
    answer = s3.delete_many(bucket, objects, quiet=True)
    assert [(tag, found["Code"]) for tag, found in outcomes(answer)] == [
        ("Error", "ServiceUnavailable"),
        ("Error", "PreconditionFailed"),
        ("Error", "NoSuchKey"),
        ("Error", "InvalidArgument"),
        ("Error", "KeyTooLongError"),
    ]
    site.faults.clear()
    assert keys(s3, bucket) == ["b", "c"]


@pytest.mark.long
def test_versions_and_markers_say_what_they_were(s3, bucket):
    s3("PUT", bucket, query={"versioning": ""}, body=ENABLED)
    version = s3("PUT", bucket, "a", body=b"a").headers["x-amz-version-id"]
    ((tag, made),) = outcomes(s3.delete_many(bucket, [("a", "")]))
    marker = made["DeleteMarkerVersionId"]
    assert (tag, made) == ("Deleted", {"Key": "a", "DeleteMarker": "true", "DeleteMarkerVersionId": marker})
    assert outcomes(s3.delete_many(bucket, [("a", marker)])) == [
        ("Deleted", {"Key": "a", "VersionId": marker, "DeleteMarker": "true", "DeleteMarkerVersionId": marker})
    ]
    assert s3("GET", bucket, "a").body == b"a"
    assert outcomes(s3.delete_many(bucket, [("a", version)])) == [("Deleted", {"Key": "a", "VersionId": version})]


@pytest.mark.long
def test_a_whole_history_goes_at_once(s3, site, bucket):
    s3("PUT", bucket, "a", body=b"null")
    s3("PUT", bucket, query={"versioning": ""}, body=ENABLED)
    for body in (b"1", b"2", b"3"):
        s3("PUT", bucket, "a", body=body)
        s3("PUT", bucket, "b", body=body)
    s3("DELETE", bucket, "b")
    listed = [
        (each.findtext("Key"), each.findtext("VersionId"))
        for each in s3("GET", bucket, query={"versions": ""}).xml
        if each.tag in ("Version", "DeleteMarker")
    ]
    site.seen.clear()
    answered = outcomes(s3.delete_many(bucket, listed))
    assert [(tag, found["Key"], found["VersionId"]) for tag, found in answered] == [
        ("Deleted", *each) for each in listed
    ]
    assert not [path for path in site.methods("PUT") if path.endswith("/b")]  # No version came back in between.
    assert s3("DELETE", bucket).status == 204


@pytest.mark.sampled
@pytest.mark.parametrize(
    "key", [" a ", "a\nb", "a&amp;b", "a//b/../c", "\u00e9\U0001f600", "\x01\x1f", "&#x2;&#9;&#31;"]
)
def test_a_key_may_have_any_character(s3, bucket, key):
    stored = key.replace("&amp;", "&").replace("&#x2;&#9;&#31;", "\x02\t\x1f")
    s3("PUT", bucket, stored)
    s3("PUT", bucket, "other")
    assert [tag for tag, _ in outcomes(s3.delete_many(bucket, [(key, "")]))] == ["Deleted"]
    assert keys(s3, bucket) == ["other"]


REFUSED = {
    "no-object": ("", "MalformedXML"),
    "no-key": ("<Object/>", "MalformedXML"),
    "an-empty-key": ("<Object><Key>a</Key></Object><Object><Key></Key></Object>", "MalformedXML"),
    "too-many": ("<Object><Key>a</Key></Object>" * 1001, "MalformedXML"),
    "broken": ("<Object><Key>a</Object>", "MalformedXML"),
    "entities": ("<Object><Key>&a;</Key></Object>", "MalformedXML"),
    "stand-ins": ("<Object><Key>\x01\ufdd2</Key></Object>", "MalformedXML"),
    "too-large": ("<Object><Key>a</Key></Object>" + " " * (8 << 20), "MaxMessageLengthExceeded"),
}


@pytest.mark.sampled
@pytest.mark.parametrize("why", REFUSED)
def test_what_is_no_list_of_objects_deletes_nothing(s3, bucket, why):
    text, code = REFUSED[why]
    s3("PUT", bucket, "a")
    assert s3.delete_many(bucket, text).code == code
    assert keys(s3, bucket) == ["a"]


@pytest.mark.parametrize(
    ("headers", "code"),
    [
        ({}, "InvalidRequest"),
        ({"content-md5": "1B2M2Y8AsgTpgAmY7PhCfg=="}, "BadDigest"),
        ({"content-md5": "x"}, "InvalidDigest"),
    ],
    ids=["missing", "another", "none"],
)
def test_a_list_needs_its_checksum(s3, bucket, headers, code):
    s3("PUT", bucket, "a")
    body = b"<Delete><Object><Key>a</Key></Object></Delete>"
    assert s3("POST", bucket, query={"delete": ""}, headers=headers, body=body).code == code
    assert keys(s3, bucket) == ["a"]


def test_a_bucket_that_is_not_there(s3):
    assert s3.delete_many("no-such-bucket", [("a", "")]).code == "NoSuchBucket"
