"""MinIO's extensions together with encryption, presigned URLs and forms. tests/integration/proxy/s3 has the rest."""

import io
import tarfile

import pytest

from tests.s3 import forms
from tests.s3.encryption import KEY, KEY_MD5, MODES, OURS, SSE, default, expected, reported, set_default, to_read

pytestmark = pytest.mark.cluster

FORCE, EXTRACT = "x-minio-force-delete", "x-amz-meta-snowball-auto-extract"
FILES = {"small": b"small", "large": b"large" * 300_000}


@pytest.fixture(scope="module", autouse=True)
def _is_stricter_than_minio(is_minio):
    if is_minio:
        pytest.skip("tests/clients/test_mc_commands.py compares the extensions with MinIO")


def archive():
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in FILES.items():
            info = tarfile.TarInfo(name)
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return buffer.getvalue()


@pytest.mark.sampled
@pytest.mark.parametrize("mode", MODES)
def test_extracted_files_are_encrypted_as_the_request_states(main, empty_bucket, mode):
    assert main.put(f"{empty_bucket}/a.tar", archive(), {EXTRACT: "true", **MODES[mode]}).status == 200
    assert main.keys(empty_bucket) == sorted(FILES)
    for name, content in FILES.items():
        response = main.get(f"{empty_bucket}/{name}", to_read(MODES[mode]))
        assert (response.body, reported(response)) == (content, expected(MODES[mode]))


def test_extracted_files_get_the_default_encryption(main, empty_bucket):
    set_default(main, empty_bucket, default("AES256"))
    assert main.put(f"{empty_bucket}/a.tar", archive(), {EXTRACT: "true"}).status == 200
    assert [reported(main.head(f"{empty_bucket}/{name}")) for name in FILES] == [{SSE: "AES256"}] * 2


def test_archive_that_differs_from_its_signature_stores_nothing(main, empty_bucket):
    response = main.ask("PUT", f"{empty_bucket}/a.tar", archive(), {EXTRACT: "true"}, content="0" * 64)
    assert (response.code, main.keys(empty_bucket)) == ("XAmzContentSHA256Mismatch", [])


def test_listing_shows_nothing_that_needs_a_customers_key(main, empty_bucket):
    for mode, headers in MODES.items():
        main.put(f"{empty_bucket}/{mode}", b"x", {"x-amz-meta-mode": mode, **headers})
    listing = main.get(f"{empty_bucket}?list-type=2&metadata=true")
    assert listing.texts("Contents/UserMetadata/X-Amz-Meta-Mode") == ["plain", "sse-kms", "sse-s3"]
    names = {each.tag for each in listing.xml.findall("Contents/UserMetadata/*")}
    assert names == {"content-type", "X-Amz-Meta-Mode", "X-Amz-Server-Side-Encryption"}
    assert OURS[KEY].encode() not in listing.body and OURS[KEY_MD5].encode() not in listing.body


def test_holder_of_a_url_cannot_add_an_extension(main, nobody, empty_bucket):
    main.put(f"{empty_bucket}/a/b", b"x")
    target = f"{empty_bucket}/a"
    assert nobody.send("DELETE", main.url("DELETE", target), headers={FORCE: "true"}).code == "AccessDenied"
    assert nobody.send("PUT", main.url("PUT", target), archive(), {EXTRACT: "true"}).code == "AccessDenied"
    assert main.keys(empty_bucket) == ["a/b"]
    signed = main.url("DELETE", target, x_minio_force_delete="true")
    assert (nobody.send("DELETE", signed, headers={FORCE: "true"}).status, main.keys(empty_bucket)) == (204, [])


@pytest.mark.parametrize("field", [EXTRACT, "x-minio-fanout-list"])
def test_form_cannot_store_other_keys_than_its_own(main, nobody, empty_bucket, field):
    fields = forms.signed_fields(main.signer, empty_bucket, {"key": "a.tar", field: "true"})
    assert (forms.post(nobody, empty_bucket, fields, archive()[:10_000]).status, main.keys(empty_bucket)) == (501, [])
