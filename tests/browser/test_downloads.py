"""A download has the stored bytes, and its failure leaves the console open."""

import gzip

import pytest

from tests.support.cluster import until

pytestmark = pytest.mark.long


def test_an_encoded_object_is_previewed_decoded_and_saved_as_it_is_stored(owner, ask):
    bucket, packed = f"encoded-{owner.number}", gzip.compress(b"a line of text\n" * 10_000)
    ask("PUT", f"/{bucket}")
    ask("PUT", f"/{bucket}/log.gz", packed, {"Content-Type": "text/plain", "Content-Encoding": "gzip"})
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("log.gz")
    owner.sees("a line of text")
    owner.sees("Showing the first 64")
    owner.presses("Download")
    saved = owner.downloads / "log.gz"
    until(lambda: saved.exists() and saved.read_bytes() == packed, "the stored bytes are saved")


def test_a_failed_download_is_explained_in_the_page(owner, ask):
    bucket = f"failing-{owner.number}"
    ask("PUT", f"/{bucket}")
    ask("PUT", f"/{bucket}/gone", b"x", {"Content-Type": "application/octet-stream"})
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("gone")
    owner.sees("Not encrypted")
    ask("DELETE", f"/{bucket}/gone")
    owner.presses("Download")
    owner.sees("The item no longer exists.")
    owner.sees("Log out")
