"""objstore/proxy/s3/auth/signature_v2.py against the examples of AWS's page RESTAuthentication."""

import pytest

from objstore.core.http.headers import environ_key
from objstore.proxy.s3.auth.signature_v2 import ClaimV2, claim_of_header, claim_of_query, signature, string_to_sign
from objstore.proxy.s3.protocol.errors import S3Error
from tests.s3.signing import Signer

KEY_ID, SECRET = "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
PUPPY = "/awsexamplebucket1/photos/puppy.jpg"
UPLOAD = {
    "date": "Tue, 27 Mar 2007 21:06:08 +0000",
    "x-amz-acl": "public-read",
    "content-type": "application/x-download",
    "content-md5": "4gJE4saaMU4BqNR0kLY+lw==",
    "x-amz-meta-reviewedby": "joe@johnsmith.net,jane@johnsmith.net",
    "x-amz-meta-filechecksum": "0x02661779",
    "x-amz-meta-checksumalgorithm": "crc32",
}
EXAMPLES = {
    "GetObject": ("GET", PUPPY, {"date": "Tue, 27 Mar 2007 19:36:42 +0000"}, "qgk2+6Sv9/oM7G3qLEjTH1a1l1g="),
    "PutObject": (
        "PUT",
        PUPPY,
        {"content-type": "image/jpeg", "date": "Tue, 27 Mar 2007 21:15:45 +0000"},
        "iqRzw+ileNPu1fhspnRs8nOjjIA=",
    ),
    "ListObjects": (
        "GET",
        "/awsexamplebucket1/?prefix=photos&max-keys=50&marker=puppy",
        {"date": "Tue, 27 Mar 2007 19:42:41 +0000"},
        "m0WP8eCtspQl5Ahe6L1SozdX9YA=",
    ),
    "a subresource": (
        "GET",
        "/awsexamplebucket1/?acl",
        {"date": "Tue, 27 Mar 2007 19:44:46 +0000"},
        "82ZHiFIjc+WbcwFKGUVEQspPn+0=",
    ),
    "DeleteObject": ("DELETE", PUPPY, {"date": "Tue, 27 Mar 2007 21:20:26 +0000"}, "XbyTlbQdu9Xw5o8P4iMwPktxQd8="),
    "headers": ("PUT", "/static.johnsmith.net/db-backup.dat.gz", UPLOAD, "ilyl83RwaSoYIEdixDQcA4OnAnc="),
    "ListBuckets": ("GET", "/", {"date": "Wed, 28 Mar 2007 01:29:59 +0000"}, "qGdzdERIC03wnaRNKh6OqZehG9s="),
    "the path as it was sent": (
        "GET",
        "/dictionary/fran%C3%A7ais/pr%c3%a9f%c3%a8re",
        {"date": "Wed, 28 Mar 2007 01:49:49 +0000"},
        "DNEZGsoieTZ92F3bUfSPQcbGmlM=",
    ),
}


@pytest.mark.parametrize(("method", "target", "headers", "expected"), EXAMPLES.values(), ids=EXAMPLES)
def test_a_request_is_signed_as_in_awss_examples(method, target, headers, expected):
    path, _, query = target.partition("?")
    environ = {environ_key(name): value for name, value in headers.items()}
    environ |= {"REQUEST_METHOD": method, "QUERY_STRING": query}
    assert signature(SECRET, string_to_sign(ClaimV2(KEY_ID, ""), environ, path)) == expected
    ours = Signer(KEY_ID, SECRET).header_v2(method, target, headers, 0)
    assert ours == {"authorization": f"AWS {KEY_ID}:{expected}"}


@pytest.mark.parametrize(("text", "key_id"), [("AWS id:sig", "id"), ("AWS admin:admin:sig", "admin:admin")])
def test_who_signs(text, key_id):
    assert claim_of_header(text) == ClaimV2(key_id, "sig")


@pytest.mark.parametrize("text", ["AWS id", "AWS :sig", "AWS id:"])
def test_a_header_that_cannot_be_read(text):
    with pytest.raises(S3Error):
        claim_of_header(text)


@pytest.mark.parametrize("missing", ["AWSAccessKeyId", "Signature", "Expires"])
def test_a_url_that_lacks_something(missing):
    parameters = {"AWSAccessKeyId": "id", "Signature": "sig", "Expires": "1"}
    assert claim_of_query(parameters) == ClaimV2("id", "sig", "1")
    with pytest.raises(S3Error):
        claim_of_query(parameters | {missing: ""})
