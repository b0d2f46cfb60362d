"""Containers and objects in the console, as their owner uses them."""

import json
import os
import re
import signal

import pytest

from tests.browser.conftest import KEY
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until

NAMES = [
    "<img src=x onerror=alert(1)>",
    "\"quotes\" & 'others'",
    "قائمة الملفات.pdf",
    "a\u202egpj.exe",
    " two  spaces ",
    "new\nline",
    "%2e%2e",
    "..",
    "ü" * 512,
]
TEXT = "return document.body.textContent"


def test_up_says_where_the_console_is(cluster):
    until(lambda: f"console    {cluster.console_url} " in cluster.output(), "the banner names the console")


def test_a_wrong_key_is_said_and_the_right_one_works(person, cluster):
    person.opens(cluster.console_url)
    person.types("Access key or user", "admin:admin")
    person.types("Secret key or password", "no key")
    person.presses("Log in")
    person.sees("Incorrect user or key.")
    person.logs_in("admin:admin", cluster.key())
    person.presses("Log out")
    person.sees("Log in")
    assert person.runs("return sessionStorage.length") == 0


@pytest.mark.long
def test_a_token_that_ends_leads_back_to_the_login(owner, user, cluster):
    cluster.objstore("user", "remove", cluster.directory.root, user)

    def is_out():
        owner.reloads()
        # A page that is loaded still asks for what it shows.
        until(lambda: re.search("No buckets yet|Your session has ended", owner.page()), "an answer")
        return "Your session has ended" in owner.page()

    until(is_out, "the token is worth nothing any more")


def test_a_container_is_made_filled_and_deleted_by_its_name(owner, ask, tmp_path):
    (tmp_path / "cat.txt").write_text("meow")
    owner.sees("No buckets yet.")
    owner.presses("New bucket")
    owner.types("Name", "photos")
    owner.presses("Create")
    owner.follows("photos")
    owner.sees("No objects yet.")
    owner.chooses([tmp_path / "cat.txt"])
    owner.sees("1 of 1 file uploaded")
    assert ask("GET", "/photos/cat.txt")[::2] == (200, b"meow")
    until(lambda: owner.names() == ["cat.txt"], "it is listed")
    owner.follows("objstore")
    owner.presses("Delete photos")
    owner.types("Type or paste its name to confirm", "photo")
    assert owner.why_disabled()
    owner.types("Type or paste its name to confirm", "photos")
    owner.presses("Delete")
    owner.sees("No buckets yet.")
    assert ask("HEAD", "/photos")[0] == 404
    assert owner.complaints() == []


@pytest.mark.long
def test_a_container_that_keeps_versions_is_deleted_with_them(owner, ask):
    ask("PUT", "/c", headers={"X-Versions-Enabled": "true"})
    for name in ("a", "b"):
        for data in (b"1", b"2"):
            ask("PUT", f"/c/{name}", data)
    ask("DELETE", "/c/b")

    def has_size():
        # An account learns late what its containers hold.
        owner.reloads()
        until(lambda: "1 bucket" in owner.page(), "it is listed")
        return "0 objects" not in owner.page()

    until(has_size, "its objects are counted")
    owner.sees("4 bytes")
    owner.presses("Delete c")
    owner.types("Type or paste its name to confirm", "c")
    owner.presses("Delete")
    owner.sees("No buckets yet.")
    assert ask("HEAD", "/c")[0] == 404


@pytest.mark.long
def test_a_folder_that_is_dropped_arrives_with_its_paths_and_replaces_nothing_unasked(owner, ask, tmp_path):
    folder = tmp_path / "trip"
    (folder / "day 1").mkdir(parents=True)
    (folder / "day 1" / "a.txt").write_text("a")
    (folder / "b.txt").write_text("new")
    ask("PUT", "/c")
    ask("PUT", "/c/trip/b.txt", b"old")
    owner.goes_to("#/in/c")
    owner.follows("trip/")
    owner.follows("c")
    owner.drops([folder])
    owner.sees("Already exists.")
    owner.sees("1 of 2 files uploaded")
    assert ask("GET", "/c/trip/day 1/a.txt")[2] == b"a"
    assert ask("GET", "/c/trip/b.txt")[2] == b"old"
    owner.presses("Replace")
    owner.sees("2 of 2 files uploaded")
    assert ask("GET", "/c/trip/b.txt")[2] == b"new"


@pytest.mark.long
def test_a_file_that_is_dropped_beside_a_container_does_not_take_the_place_of_the_page(owner, tmp_path):
    (tmp_path / "astray.txt").write_text("astray")
    owner.sees("No buckets yet.")
    owner.drops([tmp_path / "astray.txt"])
    owner.presses("New bucket")
    owner.sees("Keep earlier versions")
    assert "astray" not in owner.page() and len(owner.driver.window_handles) == 1


@pytest.mark.long
def test_a_download_is_a_file_with_the_bytes_and_the_name(owner, ask):
    ask("PUT", "/c")
    ask("PUT", "/c/größe & co.txt", b"contents")
    owner.goes_to("#/in/c")
    owner.presses("größe & co.txt")
    owner.presses("Download")
    file = owner.downloads / "größe & co.txt"
    until(lambda: file.exists() and file.read_bytes() == b"contents", "it is downloaded")


@pytest.mark.long
def test_names_are_text_and_mean_the_object_they_name(owner, ask):
    ask("PUT", "/c")
    for name in NAMES:
        assert ask("PUT", f"/c/{name}", b"x")[0] == 201
    owner.goes_to("#/in/c")
    until(lambda: sorted(owner.names()) == sorted(NAMES), "all are listed")
    for name in NAMES:
        owner.runs("document.querySelector(`[aria-label=${CSS.escape('Delete ' + arguments[0])}]`).click()", name)
        owner.presses("Delete")
        until(lambda name=name: name not in owner.names(), "it is gone from the list")
        assert ask("HEAD", f"/c/{name}")[0] == 404
    owner.sees("No objects yet.")
    assert owner.complaints() == []


@pytest.mark.long
def test_what_goes_wrong_behind_a_button_is_said(owner, ask):
    ask("PUT", "/c")
    owner.reloads()
    owner.sees("1 bucket")
    assert ask("DELETE", "/c")[0] == 204
    owner.presses("Delete c")
    owner.sees("The item no longer exists.")


@pytest.mark.long_except("markup")
@pytest.mark.parametrize("name", [*NAMES[:3], "ü" * 512], ids=["markup", "quotes", "right to left", "1,024 bytes"])
def test_a_name_is_text_wherever_it_stands(owner, ask, tmp_path, name):
    """As a container, a folder and an object; in every dialog, and among uploads."""
    container = name[:100]
    ask("PUT", f"/{container}")
    ask("PUT", f"/{container}/{name}", b"x")
    ask("PUT", f"/{container}/{name[:400]}/below", b"x")

    def is_text(shown=name):
        until(lambda: shown in owner.runs(TEXT), f"{shown!r} is shown")
        assert owner.runs("return document.querySelectorAll('img, b, i').length") == 0

    owner.reloads()
    is_text(container)
    owner.follows(container)
    is_text(f"{name[:400]}/")
    file = tmp_path / name[:50]
    file.write_text("new")
    owner.chooses([file])
    owner.sees("of 1 file uploaded")
    owner.presses("Settings")
    is_text(container)
    owner.presses("Close")
    for button in ("Share", "Expire", "Delete"):
        owner.presses(name)
        is_text()
        owner.presses(button)
        is_text()
        owner.runs("document.querySelectorAll('dialog').forEach((each) => each.close())")
    owner.follows(f"{name[:400]}/")
    owner.sees("below")
    is_text(name[:400])
    assert owner.complaints() == []


@pytest.mark.long
def test_a_name_with_dots_between_slashes_is_not_another_object(owner, ask):
    ask("PUT", "/c")
    for name in ("a/../b", "b"):
        ask("PUT", f"/c/{name}", name.encode())
    owner.goes_to("#/in/c/a/../")
    owner.presses("b")
    owner.presses("Download")
    until(lambda: [file.read_bytes() for file in owner.downloads.glob("*b*")] == [b"a/../b"], "it is downloaded")
    owner.presses("Close")
    owner.presses("Delete b")
    owner.presses("Delete")
    owner.sees("No objects yet.")
    assert (ask("HEAD", "/c/a/../b")[0], ask("HEAD", "/c/b")[0]) == (404, 200)


@pytest.mark.long
def test_search_shows_what_begins_so_and_a_folder_is_deleted_with_all_that_is_in_it(owner, ask):
    ask("PUT", "/c")
    for name in ("apple", "apricot", "banana", "docs/1", "docs/sub/2"):
        ask("PUT", f"/c/{name}", b"x")
    owner.goes_to("#/in/c")
    owner.types("Filter by prefix", "ap")
    until(lambda: owner.names() == ["apple", "apricot"], "two are shown")
    owner.types("Filter by prefix", "")
    owner.presses("Delete docs/")
    owner.types("Type or paste its name to confirm", "docs/")
    owner.presses("Delete")
    until(lambda: owner.names() == ["apple", "apricot", "banana"], "the folder is gone")
    assert [ask("HEAD", f"/c/{name}")[0] for name in ("docs/1", "docs/sub/2", "banana")] == [404, 404, 200]


@pytest.fixture
def open_uploads(cluster, user):
    s3 = Client(cluster.address, Signer(user, KEY, "us-east-1"))
    return lambda: s3.get("/c?uploads").texts("Upload/Key")


@pytest.mark.long
def test_a_large_file_becomes_a_multipart_object_and_frees_the_segments_that_it_replaces(
    owner, ask, open_uploads, tmp_path
):
    data = os.urandom((5 << 20) + 7)
    (tmp_path / "film").write_bytes(data)
    ask("PUT", "/c"), ask("PUT", "/c_segments")
    ask("PUT", segment := "/c_segments/film/objstore/1-3-3/00000000", body=b"old")
    assert (
        ask("PUT", "/c/film", body=json.dumps([{"path": segment}]).encode(), query="?multipart-manifest=put")[0] == 201
    )
    owner.goes_to("#/in/c")
    owner.changes_module("./sending.js", "SIZES", {"whole": 1_000_000, "piece": 5 << 20})
    owner.chooses([tmp_path / "film"])
    owner.presses("Replace")
    owner.sees("1 of 1 file uploaded")
    assert ask("GET", "/c/film")[2] == data
    assert json.loads(ask("GET", "/c", query="?format=json")[2])[0]["s3_etag"].endswith('-2"')
    until(lambda: ask("GET", "/c_segments")[2] == b"", "no segment is left")
    assert open_uploads() == []


@pytest.mark.long
def test_a_refused_or_cancelled_large_upload_leaves_no_parts(owner, ask, open_uploads, tmp_path):
    with (tmp_path / "film").open("wb") as file:
        file.truncate(4 << 30)
    ask("PUT", "/c")
    owner.goes_to("#/in/c")
    owner.changes_module("./sending.js", "SIZES", {"piece": 5 << 20})
    owner.chooses([tmp_path / "film"])
    until(open_uploads, "the upload has begun")
    owner.presses("Cancel uploads and close")
    until(lambda: not open_uploads(), "the cancelled upload is aborted")
    ask("POST", "/c", headers={"X-Container-Meta-Quota-Bytes": "1000000"})
    owner.chooses([tmp_path / "film"])
    owner.sees("1 failed")
    until(lambda: not open_uploads(), "the refused upload is aborted")


@pytest.mark.long
def test_an_upload_goes_on_after_a_lost_connection(owner, ask, cluster, tmp_path):
    (tmp_path / "file").write_bytes(b"x" * 100_000)
    ask("PUT", "/c")
    owner.goes_to("#/in/c")
    until(lambda: "No objects yet." in owner.page(), "the list is there")
    # It hangs, then its connections break.
    pids = cluster.freeze("-", "proxy-server")
    owner.chooses([tmp_path / "file"])
    owner.sees("0 of 1 file uploaded")
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    owner.sees("1 of 1 file uploaded")
    assert len(ask("GET", "/c/file")[2]) == 100_000
