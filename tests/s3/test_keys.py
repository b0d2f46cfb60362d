"""Keys may be any UTF-8 text of up to 1,024 bytes."""

from urllib.parse import unquote_plus

import pytest

from tests.s3.client import quoted
from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

FILE_NAMES = "MinIO treats a key as a file path. By the API reference, a key may contain any Unicode character."

KEYS = {
    "one character": "a",
    "a dot": ".",
    "two dots": "..",
    "up and away": "../../etc/passwd",
    "up inside": "a/../b",
    "here": "./a",
    "a slash": "/",
    "slashes": "//",
    "a slash first": "/a",
    "a slash last": "a/",
    "an empty part": "a//b",
    "a blank": " ",
    "blanks around": " a ",
    "a plus": "a+b",
    "a percent sign": "100%",
    "encoded already": "%2F",
    "encoded twice": "%252F",
    "a question mark": "a?b=c&d",
    "a fragment": "a#b",
    "delimiters": "!$&'()*,;=:@",
    "quotes": "\"'`",
    "markup": "<Key>&amp;</Key>",
    "brackets": "[]{}|^\\~",
    "a line": "a\nb",
    "a line of Windows": "a\r\nb",
    "a tab": "a\tb",
    "a bell": "a\x07b",
    "an escape": "\x1b[31m",
    "the last control character": "\x1f",
    "delete": "\x7f",
    "a C1 control character": "\x85",
    "a composed letter": "\xe9",
    "a combining letter": "e\u0301",
    "Latin": "Größe Ångström",
    "Greek": "Ελληνικά",
    "Cyrillic": "Привет",
    "Hebrew": "שלום",
    "Arabic": "مرحبا",
    "Devanagari": "नमस्ते",
    "Japanese": "日本語/テスト",
    "Korean": "한국어",
    "a byte order mark": "\ufeffa",
    "right to left": "a\u202eb",
    "nothing to see": "\u200b",
    "a line separator": "\u2028",
    "the replacement character": "\ufffd",
    "before the surrogates": "\ud7ff",
    "private use": "\ue000",
    "a noncharacter": "\uffff",
    "plane 1": "\U0001f600",
    "joined emoji": "👩\u200d👩\u200d👧",
    "plane 2": "\U00020000",
    "plane 3": "\U00030000",
    "plane 14": "\U000e0001",
    "plane 15": "\U000f0000",
    "plane 16": "\U0010fffd",
    "the last code point": "\U0010ffff",
    "a path of the Swift API": "v1/AUTH_a/c/o",
    "1,024 bytes": "k" * 1024,
    "1,024 bytes of two each": "é" * 512,
    "1,024 bytes of four each": "😀" * 256,
    "deep": "a/" * 512,
}


@pytest.mark.sampled
@pytest.mark.parametrize("key", KEYS.values(), ids=KEYS)
@minio_differs(
    r"400 == 200|\[\] == ",
    FILE_NAMES,
    cases="^(a dot|two dots|up and away|up inside|here|a slash( first)?|slashes|an empty part|1,024 bytes.*)$",
)
def test_a_key_is_what_it_spells(main, bucket, key):
    target, body = f"{bucket}/{quoted(key)}", key.encode()
    assert main.put(target, body).status == 200
    assert main.get(target).body == body
    found = main.get(bucket, list_type=2, prefix=key, encoding_type="url")
    assert [unquote_plus(text) for text in found.texts("Contents/Key")] == [key]
    assert main.delete(target).status == 204
    assert main.get(target).code == "NoSuchKey"


@minio_differs("'/e' != 'e'", FILE_NAMES)
def test_keys_that_look_alike_are_different(main, empty_bucket):
    keys = ["\xe9", "e\u0301", "E", "e", "e ", "e/", "/e", "%65"]
    for key in keys:
        assert main.put(f"{empty_bucket}/{quoted(key)}", key.encode()).status == 200
    assert [main.get(f"{empty_bucket}/{quoted(key)}").body.decode() for key in keys] == keys


@minio_differs(
    r"\['a'\] == ", "MinIO hides the keys below an object's name. S3 has no directories, so a listing has every key."
)
def test_a_key_is_listed_beside_the_keys_below_it(main, empty_bucket):
    for key in ("a", "a/1"):
        assert main.put(f"{empty_bucket}/{key}").status == 200
    assert main.keys(empty_bucket) == ["a", "a/1"]


@minio_differs(
    "ParseError",
    "MinIO writes characters that XML 1.0 forbids, which the API reference warns of. We replace them on purpose, so "
    "that one such key does not make a bucket unlistable.",
)
def test_a_listing_without_encoding_is_a_document_all_the_same(main, empty_bucket):
    for key in ("a\x01b", "a\uffff", "a&b"):
        assert main.put(f"{empty_bucket}/{quoted(key)}").status == 200
    assert len(main.get(empty_bucket).texts("Contents/Key")) == 3


@pytest.mark.parametrize(
    "target", ["k" * 1025, "%C3%A9" * 513, "%F0%9F%98%80" * 257], ids=["1,025", "1,026 of é", "1,028 of emoji"]
)
def test_a_longer_key_is_refused(main, bucket, target):
    answer = main.put(f"{bucket}/{target}", b"x")
    assert (answer.status, answer.code) == (400, "KeyTooLongError")
    assert main.get(bucket, prefix=target[:5]).texts("Contents/Key") == []


@pytest.mark.parametrize("target", ["%FF", "%C3", "%ED%A0%80", "%C0%AF"])
@minio_differs(
    "SignatureDoesNotMatch",
    "MinIO reports a wrong signature. The signature is right, and AWS's list of errors has InvalidURI.",
)
def test_bytes_that_are_no_text_are_refused(main, bucket, target):
    answer = main.put(f"{bucket}/{target}", b"x")
    assert (answer.status, answer.code) == (400, "InvalidURI")


def test_a_nul_is_refused(main, bucket):
    assert main.put(f"{bucket}/a%00b", b"x").status in (400, 412)
