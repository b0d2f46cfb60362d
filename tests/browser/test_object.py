"""The console's view of one object: its preview, metadata, versions and links."""

import base64
import json
import struct
import time
import urllib.parse

import pytest

from tests.support.cluster import until

DOT = base64.b64decode(
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
)
WAV = (
    struct.pack("<4sI8sIHHIIHH4sI", b"RIFF", 8036, b"WAVEfmt ", 16, 1, 1, 8000, 8000, 1, 8, b"data", 8000)
    + b"\x80" * 8000
)
"""A second of silence."""
IS_DRAWN = "return [...document.querySelectorAll('dialog img')].some((each) => each.naturalWidth === 1)"


@pytest.fixture
def opens(owner, ask):
    """opens("name", b"data", Header=…): stored in a new container, and looked at."""

    def opened(name, data, **headers):
        ask("PUT", "/c")
        ask("PUT", f"/c/{name}", data, {key.replace("_", "-"): value for key, value in headers.items()})
        owner.goes_to("#/in/c")
        owner.presses(name)

    return opened


def test_a_picture_is_shown(owner, opens):
    opens("dot.png", DOT, Content_Type="image/png")
    until(lambda: owner.runs(IS_DRAWN), "the picture is drawn")
    assert owner.complaints() == []


@pytest.mark.long
def test_of_a_text_the_beginning_is_shown_as_text(owner, opens):
    opens("page.html", "<h1>größe</h1>\n".encode() + b"x" * 70_000 + b"the end", Content_Type="text/html")
    owner.sees("<h1>größe</h1>")
    owner.sees("Showing the first 64 KiB")
    assert "the end" not in owner.page()


@pytest.mark.long
def test_metadata_of_the_owner_is_shown(owner, opens):
    opens("o", b"x", X_Object_Meta_Colour="<i>blau</i> für alle")
    owner.sees("colour")
    owner.sees("<i>blau</i> für alle")


@pytest.mark.long
@pytest.mark.parametrize(("name", "kind"), [("sound.wav", "audio"), ("film.webm", "video")])
def test_sounds_and_films_have_a_player(owner, opens, name, kind):
    opens(name, WAV, Content_Type=f"{kind}/x")
    until(lambda: owner.runs(f"return document.querySelector('dialog {kind}') !== null"), "there is a player")
    if kind == "audio":
        until(lambda: owner.runs("return document.querySelector('audio').duration === 1"), "it knows the sound")
    assert owner.complaints() == []


@pytest.mark.long
def test_a_pdf_file_is_shown_in_a_frame(owner, opens, cluster):
    opens("a.pdf", b"%PDF-1.4\n", Content_Type="application/pdf")
    frame = "return (document.querySelector('dialog iframe[title=Preview]') || {}).src"
    until(lambda: (owner.runs(frame) or "").startswith(f"{cluster.console_url}/v1/"), "it has a frame")
    assert owner.complaints() == []


@pytest.mark.long
def test_an_object_deletes_itself_and_keeps_what_is_known_of_it(owner, opens, ask):
    opens("o", b"x", X_Object_Meta_Colour="blue", Content_Disposition="inline", Cache_Control="no-cache")
    owner.presses("Expire")
    owner.chooses_option("Delete the object", "in 7 days")
    owner.sees("objstore expire s3://c/o 168h")
    owner.presses("Save")
    headers = until(lambda: (found := ask("HEAD", "/c/o")[1]).get("x-delete-at") and found, "it has an end")
    assert abs(int(headers["x-delete-at"]) - time.time() - 7 * 86400) < 300
    assert (headers["x-object-meta-colour"], headers["content-disposition"]) == ("blue", "inline")
    assert headers["cache-control"] == "no-cache"
    owner.presses("o")
    owner.sees("Expires")
    owner.presses("Expire")
    owner.chooses_option("Delete the object", "never")
    owner.presses("Save")
    until(lambda: "x-delete-at" not in ask("HEAD", "/c/o")[1], "it stays")


@pytest.mark.long
def test_an_earlier_version_is_restored(owner, ask):
    owner.presses("New bucket")
    owner.types("Name", "c")
    owner.ticks("Keep earlier versions of replaced and deleted objects")
    owner.presses("Create")
    owner.follows("c")
    for data in (b"first", b"the second"):
        assert ask("PUT", "/c/o", data)[0] == 201
    owner.reloads()
    owner.presses("o")
    owner.sees("Earlier versions")
    owner.sees("5 bytes")
    owner.presses_first("Restore")
    until(lambda: ask("GET", "/c/o")[2] == b"first", "the first version is the current one")
    until(lambda: "Earlier versions" not in owner.page(), "the dialog is closed")


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "data", "is_shown"),
    [
        ("text/html", b"<b>earlier</b>", "return document.querySelector('pre')?.textContent === '<b>earlier</b>'"),
        ("image/png", DOT, IS_DRAWN),
        ("audio/wav", WAV, "return document.querySelector('audio')?.duration === 1"),
        ("application/pdf", b"%PDF-1.4\n", "return document.querySelector('iframe')?.src.startsWith('blob:')"),
    ],
    ids=["text", "picture", "sound", "pdf"],
)
def test_an_earlier_version_is_previewed_and_downloaded(owner, opens, ask, kind, data, is_shown):
    ask("PUT", "/c", headers={"X-Versions-Enabled": "true"})
    ask("PUT", "/c/o", data, {"Content-Type": kind})
    opens("o", b"the current one", Content_Type="application/octet-stream")
    owner.presses_first("Download the version of")
    file = owner.downloads / "o"
    until(lambda: file.exists() and file.read_bytes() == data, "the version is saved")
    file.unlink()
    owner.presses_first("Preview the version of")
    until(lambda: owner.runs(is_shown), "the version is shown")
    owner.presses("Download")
    until(lambda: file.exists() and file.read_bytes() == data, "the version is saved from its dialog")
    assert (ask("GET", "/c/o")[2], owner.complaints()) == (b"the current one", [])


@pytest.mark.long
def test_a_version_that_is_too_large_or_gone_says_so(owner, opens, ask):
    ask("PUT", "/c", headers={"X-Versions-Enabled": "true"})
    version = ask("PUT", "/c/o", WAV, {"Content-Type": "audio/wav"})[1]["x-object-version-id"]
    opens("o", b"x")
    owner.changes_module("preview.js", "LIMITS", {"whole": 1024})
    owner.presses_first("Preview the version of")
    owner.sees("There is no preview above 1.0 KiB.")
    ask("DELETE", "/c/o", query=f"?version-id={version}")
    owner.presses("Download")
    until(lambda: owner.runs("return document.querySelector('dialog .wrong') !== null"), "an error is shown")
    assert not list(owner.downloads.glob("*"))


@pytest.mark.long
def test_a_shared_link_is_good_in_the_browser_of_somebody_else(owner, user, opens, cluster, stranger):
    opens("größe.txt", b"shared")
    owner.presses("Share")
    owner.chooses_option("Valid for", "7 days")
    field = "return document.querySelector('input[readonly]').value"
    until(lambda: owner.runs(field), "there is a link")
    link = urllib.parse.urlsplit(owner.runs(field))
    assert f"{link.scheme}://{link.netloc}" == cluster.endpoint
    assert cluster.raw_request("GET", link.path)[0] == 401
    assert link.path == f"/v1/{user.partition(':')[0]}/c/gr%C3%B6%C3%9Fe.txt"
    of_earlier_releases = f"{link.path.replace('/v1/', '/v1/AUTH_')}?{link.query}"
    assert cluster.raw_request("GET", of_earlier_releases)[2] == b"shared"
    stranger.opens(link.geturl())
    file = stranger.downloads / "größe.txt"
    until(lambda: file.exists() and file.read_bytes() == b"shared", "it is downloaded")


@pytest.mark.long
def test_tags_are_added_changed_and_removed_and_the_command_is_shown(owner, opens, ask):
    opens("o", b"x")
    ask("POST", "/c", b'{"a": "1", "b": "2"}', query="?tags-of=o")
    owner.presses("Tags")
    owner.sees("Add a tag")
    owner.presses("Remove a")
    owner.types("Value", "zwei")
    owner.sees("objstore tag s3://c/o b=zwei --remove a")
    owner.presses("Save")
    until(lambda: json.loads(ask("GET", "/c", query="?tags-of=o")[2]) == {"b": "zwei"}, "the tags are others")
    owner.presses("o")
    owner.sees("b=zwei")
    assert owner.complaints() == []


@pytest.mark.long
def test_no_more_tags_than_the_cluster_takes(owner, opens, ask):
    opens("o", b"x")
    ask("POST", "/c", json.dumps({str(number): "" for number in range(9)}).encode(), query="?tags-of=o")
    owner.presses("Tags")
    owner.presses("Add a tag")
    is_over = (
        "return [...document.querySelectorAll('button')].find((each) => each.textContent === 'Add a tag').disabled"
    )
    assert owner.runs(is_over)


@pytest.mark.long
def test_who_may_do_what_is_told_with_the_rule(owner, opens, ask):
    opens("o", b"x")
    ask("POST", "/c", headers={"X-Container-Read": "family:bob"})
    owner.presses("Access")
    owner.sees("Anonymous users may:")
    owner.types("User, as account:user", "family:bob")
    owner.sees("the bucket is shared with family:bob")
    owner.sees("objstore access s3://c/o family:bob")


@pytest.mark.long
def test_the_commands_that_do_the_same_are_shown(owner, opens):
    opens("a b", b"x")
    owner.sees("objstore cp 's3://c/a b' .")
    owner.presses("Share")
    owner.chooses_option("Valid for", "7 days")
    owner.sees("objstore temp-url 's3://c/a b' --expires 168h")
    owner.presses("Close")
    owner.presses("Delete")
    owner.sees("objstore rm 's3://c/a b'")
    owner.presses("Cancel")
    owner.goes_to("#/")
    owner.presses("Delete c")
    owner.sees("objstore bucket remove c --force")
