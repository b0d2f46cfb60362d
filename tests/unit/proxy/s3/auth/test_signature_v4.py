"""s3/auth/signature_v4.py against the examples of AWS's pages sig-v4-header-based-auth, sigv4-query-string-auth and
sigv4-streaming, and the parsing of signature claims."""

import hashlib

import pytest

from objstore.core import s3_signing
from objstore.core.http.headers import environ_key
from objstore.core.names import wsgi_of
from objstore.core.s3_signing import ClaimV4
from objstore.proxy.s3.auth import signature_v4
from objstore.proxy.s3.auth.signature_v4 import claim_of_header, claim_of_query
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.query import Query
from tests.s3.signing import Signer

KEY_ID, SECRET = "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
STAMP = "20130524T000000Z"
EMPTY = hashlib.sha256(b"").hexdigest()
WELCOME = hashlib.sha256(b"Welcome to Amazon S3.").hexdigest()
HOST = {"host": "examplebucket.s3.amazonaws.com"}
CHUNKS = {
    "host": "s3.amazonaws.com",
    "content-encoding": "aws-chunked",
    "x-amz-decoded-content-length": "66560",
    "x-amz-storage-class": "REDUCED_REDUNDANCY",
}
SCOPE = "AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request"
URL = (
    f"/test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={SCOPE}&X-Amz-Date={STAMP}&X-Amz-Expires=86400"
    "&X-Amz-SignedHeaders=host"
)


def environ_of(method, target, headers):
    path, _, query = target.partition("?")
    found = {"REQUEST_METHOD": method, "PATH_INFO": path, "QUERY_STRING": query}
    return found | {environ_key(name): value for name, value in headers.items()}


def signature_of(method, target, headers, content):
    claim = ClaimV4(KEY_ID, STAMP[:8], "us-east-1", tuple(sorted(headers)), "", STAMP)
    canonical = signature_v4.canonical_request(claim, environ_of(method, target, headers), content)
    return s3_signing.signature(SECRET, claim, s3_signing.string_to_sign(claim, canonical))


@pytest.mark.parametrize(
    ("method", "target", "headers", "content", "expected"),
    [
        pytest.param("GET", "/test.txt", HOST | {"range": "bytes=0-9"}, EMPTY,
                     "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41", id="GetObject"),
        pytest.param("PUT", "/test$file.text", HOST | {"date": "Fri, 24 May 2013 00:00:00 GMT",
                     "x-amz-storage-class": "REDUCED_REDUNDANCY"}, WELCOME,
                     "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd", id="PutObject"),
        pytest.param("GET", "/?lifecycle", HOST, EMPTY,
                     "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543", id="a subresource"),
        pytest.param("GET", "/?max-keys=2&prefix=J", HOST, EMPTY,
                     "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7", id="ListObjects"),
        pytest.param("PUT", "/examplebucket/chunkObject.txt", CHUNKS | {"content-length": "66824"},
                     "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
                     "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9", id="chunks"),
        pytest.param("PUT", "/examplebucket/chunkObject.txt", CHUNKS | {"x-amz-trailer": "x-amz-checksum-crc32c"},
                     "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
                     "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e", id="chunks and a trailer"),
    ],
)  # fmt: skip
def test_a_request_is_signed_as_in_awss_examples(method, target, headers, content, expected):
    headers = headers | {"x-amz-date": STAMP, "x-amz-content-sha256": content}
    assert signature_of(method, target, headers, content) == expected


def test_a_url_is_signed_as_in_awss_example():
    expected = "aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"
    assert signature_of("GET", URL, HOST, "UNSIGNED-PAYLOAD") == expected
    assert signature_of("GET", f"{URL}&X-Amz-Signature={expected}", HOST, "UNSIGNED-PAYLOAD") == expected


def test_the_signer_of_the_tests_signs_as_in_awss_examples():
    signer, moment = Signer(KEY_ID, SECRET), 1369353600
    assert signer.url("GET", "/test.txt", HOST, 86400, moment).endswith(
        "=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"
    )
    assert signer.header("GET", "/?lifecycle", HOST, EMPTY, moment)["authorization"].endswith(
        "=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"
    )


@pytest.mark.parametrize(
    ("query", "canonical"),
    [
        ("Param2=value2&Param1=value1", "Param1=value1&Param2=value2"),
        ("Param1=value2&Param1=Value1", "Param1=Value1&Param1=value2"),
        ("\u1234=bar".encode().decode("latin-1"), "%E1%88%B4=bar"),
        ("-._~0189AZaz=-._~0189AZaz", "-._~0189AZaz=-._~0189AZaz"),
        ("uploads", "uploads="),
        ("a=b=c", "a=b%3Dc"),
        ("a=b+c&b=b%20c&c=b%2Bc", "a=b%20c&b=b%20c&c=b%2Bc"),
        ("prefix=%2f%7e", "prefix=%2F~"),
        ("&&a", "a="),
    ],
)
def test_the_parameters_as_they_are_signed(query, canonical):
    assert signature_v4.canonical_query(Query.parse(query)) == canonical


@pytest.mark.parametrize(
    ("path", "canonical"),
    [
        ("/a//b/../c", "/a//b/../c"),
        ("/a b+c", "/a%20b%2Bc"),
        ("/\xe1\x88\xb4", "/%E1%88%B4"),
        ("/~*'()", "/~%2A%27%28%29"),
    ],
)
def test_a_path_is_signed_as_it_is_and_encoded_once(path, canonical):
    claim = ClaimV4(KEY_ID, STAMP[:8], "us-east-1", ("host",), "", STAMP)
    assert signature_v4.canonical_request(claim, environ_of("GET", path, HOST), EMPTY).split("\n")[1] == canonical


def test_blanks_of_a_header_count_once():
    headers = HOST | {"x-amz-meta-a": " a   b \t c "}
    claim = ClaimV4(KEY_ID, STAMP[:8], "us-east-1", tuple(headers), "", STAMP)
    assert "x-amz-meta-a:a b c\n" in signature_v4.canonical_request(claim, environ_of("GET", "/", headers), EMPTY)


CREDENTIAL = f"{KEY_ID}/20130524/us-east-1/s3/aws4_request"


@pytest.mark.parametrize(
    ("authorization", "key_id"),
    [
        (f"AWS4-HMAC-SHA256 Credential={CREDENTIAL}, SignedHeaders=host;x-amz-date, Signature=ab", KEY_ID),
        (f"AWS4-HMAC-SHA256 Credential={CREDENTIAL},SignedHeaders=Host;X-Amz-Date,Signature=ab", KEY_ID),
        (f"AWS4-HMAC-SHA256 Signature=ab, SignedHeaders=host;x-amz-date, Credential={CREDENTIAL}", KEY_ID),
        (f"AWS4-HMAC-SHA256 Credential=a/b/{CREDENTIAL}, SignedHeaders=host;x-amz-date, Signature=ab", f"a/b/{KEY_ID}"),
    ],
)
def test_what_an_authorization_header_says(authorization, key_id):
    claim = claim_of_header(authorization, {"HTTP_X_AMZ_DATE": STAMP})
    assert claim == ClaimV4(key_id, "20130524", "us-east-1", ("host", "x-amz-date"), "ab", STAMP)


def test_a_date_header_says_when_as_well():
    authorization = f"AWS4-HMAC-SHA256 Credential={CREDENTIAL}, SignedHeaders=host;date, Signature=ab"
    assert claim_of_header(authorization, {"HTTP_DATE": "Fri, 24 May 2013 00:00:00 GMT"}).stamp == STAMP


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"X-Amz-Algorithm": "AWS4-ECDSA-P256-SHA256"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Expires": "604801"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Expires": "-1"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Expires": "0000000009999999"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Expires": "0" * 9 + "9" * 5000}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Expires": "٣"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Credential": f"{KEY_ID}/20130525/us-east-1/s3/aws4_request"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Credential": f"{KEY_ID}/20130524/us-east-1/sts/aws4_request"}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Credential": KEY_ID}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Signature": ""}, "AuthorizationQueryParametersError"),
        ({"X-Amz-Date": "2013-05-24"}, "AccessDenied"),
    ],
    ids=str,
)
def test_a_signed_url_that_cannot_be_read(change, code):
    parameters = {
        "X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Credential": CREDENTIAL, "X-Amz-Date": STAMP,
        "X-Amz-Expires": "60", "X-Amz-SignedHeaders": "host", "X-Amz-Signature": "ab",
    }  # fmt: skip
    assert claim_of_query(parameters).lifetime_s == 60
    with pytest.raises(S3Error) as caught:
        claim_of_query(parameters | change)
    assert caught.value.code == code


def test_a_key_id_of_any_script_is_the_same_in_a_url_and_in_a_header():
    credential = CREDENTIAL.replace(KEY_ID, "größe:é")
    header = f"AWS4-HMAC-SHA256 Credential={wsgi_of(credential)}, SignedHeaders=host, Signature=ab"
    query = {
        "X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Credential": credential, "X-Amz-Date": STAMP,
        "X-Amz-Expires": "60", "X-Amz-SignedHeaders": "host", "X-Amz-Signature": "ab",
    }  # fmt: skip
    assert claim_of_query(query).key_id == claim_of_header(header, {"HTTP_X_AMZ_DATE": STAMP}).key_id


@pytest.mark.parametrize(
    ("headers", "signed"),
    [(HOST, ("x-amz-date",)), (HOST | {"x-amz-meta-a": "1"}, ("host",)), (HOST | {"x-amz-acl": "private"}, ("host",))],
)
def test_what_s3_acts_on_has_to_be_signed(headers, signed):
    claim = ClaimV4(KEY_ID, STAMP[:8], "us-east-1", signed, "", STAMP)
    with pytest.raises(S3Error) as caught:
        signature_v4.canonical_request(claim, environ_of("GET", "/", headers), EMPTY)
    assert caught.value.code == "AccessDenied"
