"""How requests and responses are spelled on the wire: encodings of the query, header names and header values."""

import pytest

from tests.replay.client import exchange
from tests.s3.client import quoted
from tests.s3.differences import minio_differs
from tests.s3.test_signatures import signed_headers

pytestmark = pytest.mark.cluster

NO_BUCKET = "MinIO returns AccessDenied. AWS's list of errors has NoSuchBucket, and bucket names are no secret."


@pytest.fixture(scope="module")
def listed(main, bucket):
    for name in ("a b/ü", "a+b/ü"):
        main.put(f"{bucket}/{quoted(name)}", b"x")
    return bucket


@pytest.mark.parametrize(
    "query",
    ["prefix=a%20b%2F%C3%BC", "prefix=a+b/%C3%BC", "prefix=%61+%62%2f%c3%bc", "%70refix=a+b/ü", "&prefix=a+b/ü&"],
)
def test_every_encoding_of_a_query_has_one_signature_and_one_result(main, listed, query):
    canonical = "prefix=a%20b%2F%C3%BC"
    in_header = main.send("GET", f"{listed}?{query}", headers=signed_headers(main, "GET", f"{listed}?{canonical}"))
    in_url = main.send("GET", main.url("GET", f"{listed}?{canonical}").replace(canonical, query))
    assert in_header.texts("Contents/Key") == in_url.texts("Contents/Key") == ["a b/ü"]


def test_the_signature_of_a_plus_is_not_valid_for_a_space(main, listed):
    url = main.url("GET", f"{listed}?prefix=a%2Bb")
    assert main.send("GET", url).texts("Contents/Key") == ["a+b/ü"]
    assert main.send("GET", url.replace("a%2Bb", "a+b")).code == "SignatureDoesNotMatch"


def test_the_names_of_the_signature_may_be_encoded_too(main, listed):
    assert main.send("GET", main.url("GET", listed).replace("X-Amz-", "X%2DAmz%2D")).status == 200


@minio_differs(
    "assert '' ==",
    "MinIO accepts two values for a parameter. We refuse them, because a signature sorts the values and so does not "
    "protect their order.",
)
def test_a_signed_parameter_has_one_value(main, listed):
    assert main.get(f"{listed}?prefix=a&prefix=b").code == "InvalidArgument"
    assert main.get(f"{listed}?prefix=a&prefix=a").status == 200


def names_in_response(client, method, target, **headers):
    sent = client.sent_headers(method, b"") | signed_headers(client, method, target, **headers)
    return {name for name, _ in exchange(client.address, client.outgoing(method, target, b"", sent)).headers}


@minio_differs(
    "Extra items",
    "MinIO capitalizes x-amz-request-id and x-amz-id-2. The service model spells x-amz-* headers in lower case.",
)
def test_response_headers_are_spelled_as_by_aws(main, key):
    assert {"ETag", "x-amz-request-id", "x-amz-id-2"} <= names_in_response(main, "PUT", key, X_Amz_Meta_Colour="red")
    expected = {"ETag", "Last-Modified", "Content-Type", "Content-Length", "Accept-Ranges", "x-amz-meta-colour"}
    for method in ("GET", "HEAD"):
        assert expected <= names_in_response(main, method, key)
    assert "ETag" in names_in_response(main, "GET", key, If_None_Match="*")


@pytest.mark.parametrize(
    ("sent", "returned"),
    [
        ("deflate, gzip", "deflate, gzip"),
        ("deflate,gzip", "deflate,gzip"),
        ("aws-chunked, deflate, gzip", "deflate, gzip"),
        ("gzip, aws-chunked", "gzip"),
        ("aws-chunked", None),
    ],
)
@minio_differs(
    "'gzip, aws-chunked' ==",
    "MinIO keeps aws-chunked in this spelling. It describes the transfer and not the stored object, so we remove it.",
    cases="^gzip, aws-chunked",
)
def test_content_encoding_is_returned_as_it_was_sent(main, key, sent, returned):
    main.put(key, b"x", {"content-encoding": sent})
    assert main.head(key).headers.get("content-encoding") == returned


@pytest.mark.parametrize("versioning", ["Suspended", "Enabled"])
def test_metadata_names_with_a_dash_and_an_underscore_are_different_names(main, empty_bucket, versioning):
    # The last byte of "à" is a no-break space in Latin-1, which the signature must not trim.
    metadata, key = {"x-amz-meta-a_b": "voilà", "x-amz-meta-a-b": "dash"}, f"{empty_bucket}/key"
    configuration = f"<VersioningConfiguration><Status>{versioning}</Status></VersioningConfiguration>"
    assert main.put(f"{empty_bucket}?versioning", configuration.encode()).status == 200
    assert main.put(key, b"x", metadata).status == 200
    assert main.put(f"{key}?acl", headers={"x-amz-acl": "private"}).status == 200
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key}).status == 200
    upload_id = main.ask("POST", f"{key}-parts?uploads", headers=metadata).xml.findtext("UploadId")
    etag = main.put(f"{key}-parts?partNumber=1&uploadId={upload_id}", b"x").headers["etag"]
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    parts = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
    assert main.ask("POST", f"{key}-parts?uploadId={upload_id}", parts.encode()).status == 200
    for target in (key, f"{key}-copy", f"{key}-parts"):
        assert metadata.items() <= main.get(target).headers.items()


@pytest.mark.parametrize("path", ["", "/", "?list-type=2", "/key", "/a/b", "/a/b/c/d", "/AUTH_main/c/o"])
@pytest.mark.parametrize("method", ["GET", "HEAD", "DELETE"])
@minio_differs(r"\(403, ", NO_BUCKET)
def test_an_anonymous_request_for_a_missing_bucket_gets_s3s_error(nobody, new_name, method, path):
    answer = nobody.send(method, f"/{new_name()}{path}")
    assert (answer.status, answer.code) == (404, "" if method == "HEAD" else "NoSuchBucket")
    assert answer.headers["content-type"] == "application/xml" and answer.headers["x-amz-request-id"]


@minio_differs("AccessDenied", NO_BUCKET)
def test_an_anonymous_request_creates_nothing(nobody, new_name):
    name = new_name()
    assert nobody.put(f"/{name}").code == "AccessDenied"
    assert nobody.put(f"/{name}/a/b/c", b"x").code == "NoSuchBucket"
