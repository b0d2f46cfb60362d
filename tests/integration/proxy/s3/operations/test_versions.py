"""S3 versioning over real storage servers."""

import json

import pytest

from objstore.http.wsgi import environ as keys
from objstore.proxy.s3.actions import s3_request
from objstore.proxy.s3.protocol.target import S3Target
from tests.support.object_filters import fails
from tests.support.pipeline import make_environ
from tests.support.s3_site import S3Site


def switch(s3, bucket, state):
    body = f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>".encode()
    assert s3("PUT", bucket, query={"versioning": ""}, body=body).status == 200


def versions(s3, bucket, **query):
    """(key, id, is latest, what it is), as listed."""
    page = s3("GET", bucket, query={"versions": "", **query}).xml
    return [
        (each.findtext("Key"), each.findtext("VersionId"), each.findtext("IsLatest") == "true", each.tag)
        for each in page
        if each.tag in ("Version", "DeleteMarker")
    ]


def play(s3, bucket, steps):
    """Each step is a body to PUT, "-" for a DELETE, or Enabled or Suspended. The ids that came of it, None for none."""
    ids = []
    for step in steps:
        if step in ("Enabled", "Suspended"):
            switch(s3, bucket, step)
            continue
        answer = s3("DELETE", bucket, "o") if step == "-" else s3("PUT", bucket, "o", body=step.encode())
        assert answer.status in (200, 204)
        ids.append(answer.headers.get("x-amz-version-id"))
    return ids


def found(s3, bucket, version=None):
    """The body, or the error's code."""
    answer = s3("GET", bucket, "o", query={"versionId": version} if version else {})
    return answer.body.decode() if answer.status == 200 else answer.code


@pytest.mark.long
def test_versioning_is_what_was_said_last(s3, bucket):
    def state():
        return s3("GET", bucket, query={"versioning": ""}).xml.findtext("Status")

    assert state() is None
    for wanted in ("Suspended", "Enabled", "Suspended"):
        switch(s3, bucket, wanted)
        assert state() == wanted


HISTORIES = {
    # Steps, then the kinds of versions newest first, null versions marked with 0, delete markers with -.
    "never": (["a"], ["0"]),
    "enabled": (["Enabled", "a", "b", "-"], ["-", "b", "a"]),
    "null-replaced": (["a", "Enabled", "b"], ["b", "0"]),
    "null-deleted": (["a", "Enabled", "-"], ["-", "0"]),
    "suspended-put": (["Enabled", "a", "Suspended", "b"], ["0", "a"]),
    "suspended-puts": (["Enabled", "a", "Suspended", "b", "c"], ["0", "a"]),
    "suspended-delete": (["Enabled", "a", "Suspended", "-"], ["0-", "a"]),
    "suspended-deletes": (["Enabled", "a", "Suspended", "-", "-"], ["0-", "a"]),
    "null-deleted-while-suspended": (["a", "Enabled", "b", "Suspended", "-"], ["0-", "b"]),
    "null-replaced-while-suspended": (["a", "Enabled", "b", "Suspended", "c"], ["0", "b"]),
    "marker-replaced": (["Enabled", "a", "Suspended", "-", "b"], ["0", "a"]),
    "null-marker-among-others": (["Enabled", "a", "Suspended", "-", "Enabled", "b"], ["b", "0-", "a"]),
    "suspended-from-the-start": (["a", "Suspended", "-"], ["0-"]),
    "deleted-where-nothing-was": (["Enabled", "-"], ["-"]),
}


@pytest.mark.sampled
@pytest.mark.parametrize("history", HISTORIES)
def test_there_is_one_null_version_and_it_keeps_its_id(s3, bucket, history):
    steps, kinds = HISTORIES[history]
    play(s3, bucket, steps)
    listed = versions(s3, bucket)
    shown = [
        ("0" if id == "null" else "")
        + ("-" if kind == "DeleteMarker" else "" if id == "null" else found(s3, bucket, id))
        for _, id, _, kind in listed
    ]
    assert shown == kinds
    assert [is_latest for _, _, is_latest, _ in listed] == [True] + [False] * (len(kinds) - 1)


@pytest.mark.long
@pytest.mark.parametrize("history", HISTORIES)
def test_each_version_that_goes_uncovers_the_one_before(s3, bucket, history):
    play(s3, bucket, HISTORIES[history][0])
    while listed := versions(s3, bucket):
        bodies = {id: found(s3, bucket, id) for _, id, _, _ in listed}
        newest = listed[0]
        assert newest[2]
        assert found(s3, bucket) == ("NoSuchKey" if newest[3] == "DeleteMarker" else bodies[newest[1]])
        assert s3("DELETE", bucket, "o", query={"versionId": newest[1]}).status == 204
    assert found(s3, bucket) == "NoSuchKey"
    assert s3("DELETE", bucket).status == 204


@pytest.mark.sampled
@pytest.mark.parametrize("history", HISTORIES)
def test_older_versions_go_without_a_trace(s3, bucket, history):
    play(s3, bucket, HISTORIES[history][0])
    listed = versions(s3, bucket)
    current = found(s3, bucket)
    for _, id, _, _ in reversed(listed[1:]):
        assert s3("DELETE", bucket, "o", query={"versionId": id}).status == 204
        assert found(s3, bucket, id) == "NoSuchVersion"
        assert found(s3, bucket) == current
    assert versions(s3, bucket) == listed[:1]


@pytest.mark.long
@pytest.mark.parametrize(
    ("steps", "target", "after"),
    [
        (["Enabled", "a", "b"], 0, "a"),
        (["a", "Enabled", "b"], 0, "a"),
        (["Enabled", "a", "Suspended", "b"], 0, "a"),
        (["Enabled", "a", "-"], 0, "a"),
        (["Enabled", "a", "b", "-", "-"], 0, "NoSuchKey"),
        (["Enabled", "a", "-", "b"], 0, "NoSuchKey"),
    ],
    ids=["version", "null-before", "null", "marker", "marker-before-marker", "version-after-marker"],
)
def test_readers_see_what_goes_or_what_was_before_it_and_nothing_else(nodes, site, s3, bucket, steps, target, after):
    play(s3, bucket, steps)
    reader = S3Site(nodes.proxy())
    before, seen = found(s3, bucket), []
    version = versions(s3, bucket)[target][1]
    site.faults.append(lambda environ: seen.append(found(reader, bucket)))  # Before each request of the deletion.
    assert s3("DELETE", bucket, "o", query={"versionId": version}).status == 204
    site.faults.clear()
    seen.append(found(reader, bucket))
    assert seen == sorted(seen, key=lambda each: each != before)
    assert {*seen} == {before, after}


def meanwhile(site, method, mark, action):
    """Have action done once, right before a request of a method whose path holds `mark` goes to the servers."""

    def fault(environ):
        if environ["REQUEST_METHOD"] == method and mark in environ["PATH_INFO"]:
            site.faults.clear()
            action()

    site.faults.append(fault)


@pytest.mark.long
def test_a_version_that_cannot_go_safely_stays(site, s3, bucket):
    _, newest = play(s3, bucket, ["Enabled", "a", "b"])
    site.faults.append(fails("DELETE", "/o"))
    assert s3("DELETE", bucket, "o", query={"versionId": newest}).code == "ServiceUnavailable"
    site.faults.clear()
    assert found(s3, bucket, newest) == "b"
    assert s3("DELETE", bucket, "o", query={"versionId": newest}).status == 204
    assert found(s3, bucket) == "a"


@pytest.mark.long
def test_an_answer_says_when_a_delete_marker_is_what_is_there(s3, bucket):
    _, marker = play(s3, bucket, ["Enabled", "a", "-"])
    told = {"x-amz-delete-marker": "true", "x-amz-version-id": marker}
    current = s3("GET", bucket, "o")
    assert (current.status, current.code) == (404, "NoSuchKey") and current.headers.items() >= told.items()
    itself = s3("HEAD", bucket, "o", query={"versionId": marker})
    assert (itself.status, itself.code) == (405, "MethodNotAllowed")
    assert itself.headers.items() >= (told | {"allow": "DELETE"}).items()
    assert s3("DELETE", bucket, "o", query={"versionId": marker}).headers.items() >= told.items()


@pytest.mark.long
def test_ids_that_name_nothing(s3, bucket):
    switch(s3, bucket, "Enabled")
    s3("PUT", bucket, "o", body=b"a")
    absent = "1234567890.12345"
    assert found(s3, bucket, absent) == "NoSuchVersion"
    assert found(s3, bucket, "null") == "NoSuchVersion"
    for id in (absent, "null"):
        assert s3("DELETE", bucket, "o", query={"versionId": id}).status == 204
    for id in ("", "x", "1234567890", "null&x=y"):
        assert s3("DELETE", bucket, "o", query={"versionId": id}).code == "InvalidArgument"
    assert found(s3, bucket) == "a"


@pytest.mark.long
@pytest.mark.parametrize("header", [None, "x-versions-location", "x-history-location"])
def test_a_bucket_without_versions_has_the_null_version_alone(site, s3, bucket, header):
    if header:
        s3("PUT", f"{bucket}-archive")
        site.post(f"/v1/AUTH_a/{bucket}", {header: f"{bucket}-archive"})
    s3("PUT", bucket, "o", body=b"a")
    assert found(s3, bucket, "1234567890.12345") == "NoSuchVersion"
    assert s3("DELETE", bucket, "o", query={"versionId": "1234567890.12345"}).status == 204
    assert found(s3, bucket) == found(s3, bucket, "null") == "a"
    assert s3("DELETE", bucket, "o", query={"versionId": "null"}).status == 204
    assert found(s3, bucket) == "NoSuchKey"


@pytest.mark.long
def test_the_storage_api_knows_null_versions_by_their_time(site, s3, bucket):
    play(s3, bucket, ["a", "Enabled", "b", "Suspended", "-"])
    rows = json.loads(site.get(f"/v1/AUTH_a/{bucket}", query="versions&format=json").body)
    assert [row["is_latest"] for row in rows] == [True, False]
    assert all(row["version_id"] != "null" and ";" not in row["hash"] and "position" not in row for row in rows)
    assert site.get(f"/v1/AUTH_a/{bucket}/o", query=f"version-id={rows[1]['version_id']}").body == b"b"


def test_a_key_may_be_as_long_where_versions_are_kept(s3, bucket):
    switch(s3, bucket, "Enabled")
    key = "k" * 1024
    put = s3("PUT", bucket, key, body=b"a")
    assert put.status == 200
    assert s3("GET", bucket, key, query={"versionId": put.headers["x-amz-version-id"]}).body == b"a"
    assert s3("DELETE", bucket, key).headers["x-amz-delete-marker"] == "true"


@pytest.mark.long
def test_a_bucket_with_versions_is_not_empty(s3, bucket):
    play(s3, bucket, ["Enabled", "a", "-"])
    assert s3("DELETE", bucket).code == "BucketNotEmpty"
    for _, id, _, _ in versions(s3, bucket):
        s3("DELETE", bucket, "o", query={"versionId": id})
    assert s3("DELETE", bucket).status == 204


BAD_CONFIGURATIONS = {
    "no-state": ("<VersioningConfiguration/>", "IllegalVersioningConfigurationException"),
    "another-state": ("<VersioningConfiguration><Status>on</Status></VersioningConfiguration>", "MalformedXML"),
    "another-document": ("<Versioning><Status>Enabled</Status></Versioning>", "MalformedXML"),
    "nothing": ("", "MalformedXML"),
    "mfa": (
        "<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Enabled</MfaDelete></VersioningConfiguration>",
        "NotImplemented",
    ),
}


@pytest.mark.parametrize("why", BAD_CONFIGURATIONS)
def test_what_is_no_configuration_changes_nothing(s3, bucket, why):
    text, code = BAD_CONFIGURATIONS[why]
    assert s3("PUT", bucket, query={"versioning": ""}, body=text.encode()).code == code
    assert s3("GET", bucket, query={"versioning": ""}).xml.findtext("Status") is None


@pytest.mark.long
def test_a_version_that_is_current_again_has_its_own_time_in_listings(s3, bucket):
    *_, newest = play(s3, bucket, ["Enabled", "a", "b"])
    (_, version) = s3("GET", bucket, query={"versions": ""}).xml.findall("Version")
    s3("DELETE", bucket, "o", query={"versionId": newest})
    assert s3("GET", bucket).xml.findtext("Contents/LastModified") == version.findtext("LastModified")


def test_metadata_of_each_version_can_be_changed(site, s3, bucket):
    play(s3, bucket, ["a", "Enabled", "b", "-", "Suspended", "c"])
    fact = {keys.S3_REQUEST: s3_request(make_environ("POST"), S3Target(bucket, "o"), {}, None)}
    path = f"/v1/AUTH_a/{bucket}/o"
    wanted = {id: "405" if kind == "DeleteMarker" else "202" for _, id, _, kind in versions(s3, bucket)}
    for id, status in wanted.items():
        answer = site.post(path, {"x-object-meta-color": id}, query=f"version-id={id}", environ=fact)
        assert str(answer.status) == status
        if status == "202":
            assert s3("HEAD", bucket, "o", query={"versionId": id}).headers["x-amz-meta-color"] == id
    assert site.post(path, query="version-id=1234567890.12345", environ=fact).status == 404
