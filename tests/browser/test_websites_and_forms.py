"""Chromium visits a bucket's website and uploads files from it into another bucket."""

import os
from html import escape

import pytest

from tests.s3.bucket_settings import ERROR, INDEX, allow_origin, put_website
from tests.s3.client import Client
from tests.s3.forms import signed_fields
from tests.s3.signing import Signer
from tests.support.cluster import until

pytestmark = pytest.mark.long

UPLOAD = """
const [url, fields, size, done] = arguments, form = new FormData(), request = new XMLHttpRequest();
for (const [name, value] of Object.entries(fields)) form.append(name, value);
form.append("file", new Blob([new Uint8Array(size)]), "zeros.bin");
request.upload.onprogress = () => {};  // A listener makes the browser send a preflight request.
request.onloadend = () => done([request.status, request.responseText]);
request.open("POST", url);
request.send(form);
"""


@pytest.fixture(scope="module")
def s3(cluster):
    client = Client(cluster.address, Signer("admin:admin", cluster.key()))
    assert [client.put(bucket).status for bucket in ("/site", "/inbox")] == [200, 200]
    return client


@pytest.fixture(scope="module")
def site(s3):
    """The URL of the website, without the final slash."""
    put_website(s3, "/site", INDEX + ERROR)
    publish(s3, "index.html", "<title>home</title>")
    publish(s3, "error.html", "<title>not here</title>")
    return s3.get("/site", website="").headers["x-objstore-website-url"].rstrip("/")


def publish(s3, name, html):
    s3.put(f"/site/{name}", html.encode(), {"x-amz-acl": "public-read", "content-type": "text/html; charset=utf-8"})


def test_relative_links_work_in_a_directory_that_was_opened_without_its_slash(s3, site, chromium):
    publish(s3, "docs/index.html", '<a href="next.html">next</a>')
    publish(s3, "docs/next.html", "<title>next page</title>")
    chromium.get(f"{site}/docs")
    chromium.find_element("link text", "next").click()
    until(lambda: chromium.title == "next page", "the link is followed")
    chromium.get(f"{site}/missing")
    assert chromium.title == "not here"


def test_html_form_uploads_a_file_and_returns_to_the_site(cluster, s3, site, chromium, tmp_path):
    fields = {"key": "from/${filename}", "success_action_redirect": f"{site}/"}
    fields = signed_fields(s3.signer, "/inbox", fields, [["starts-with", "$key", "from/"]])
    inputs = "".join(f'<input type="hidden" name="{name}" value="{escape(value)}">' for name, value in fields.items())
    inputs += '<input type="file" name="file"><input type="submit" name="send">'
    publish(
        s3, "form.html", f'<form action="{cluster.endpoint}/inbox" method="post" enctype="multipart/form-data">{inputs}'
    )
    file = tmp_path / "résumé 1.bin"
    file.write_bytes(os.urandom(5 << 20))
    chromium.get(f"{site}/form.html")
    chromium.find_element("name", "file").send_keys(str(file))
    chromium.find_element("name", "send").click()
    until(lambda: chromium.title == "home", "the browser is redirected")
    assert "key=from%2Fr%C3%A9sum%C3%A9%201.bin" in chromium.current_url
    stored = s3.get("/inbox/from/r%C3%A9sum%C3%A9%201.bin")
    assert (stored.body == file.read_bytes(), stored.headers.get("cache-control")) == (True, None)


def test_script_reads_the_result_and_the_errors_of_its_uploads(cluster, s3, site, chromium):
    allow_origin(s3, "/inbox", site, "POST")
    fields = {"key": "script", "success_action_status": "201"}
    fields = signed_fields(s3.signer, "/inbox", fields, [["content-length-range", 1, 1 << 20]])
    chromium.get(site)
    for sent, size, status, text in (
        (fields, 1 << 20, 201, "<Key>script</Key>"),
        (fields, 30 << 20, 400, "EntityTooLarge"),
        (fields | {"key": "other"}, 1, 403, "Policy Condition failed"),
    ):
        found_status, body = chromium.execute_async_script(UPLOAD, f"{cluster.endpoint}/inbox", sent, size)
        assert (found_status, text in body) == (status, True), body
    assert s3.head("/inbox/script").headers["content-length"] == str(1 << 20)
