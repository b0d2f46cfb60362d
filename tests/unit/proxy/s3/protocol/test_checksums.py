"""Request checksums: the valid values, and what is stored."""

import pytest

from objstore.core.body_checksum import SIZES, Checksum
from objstore.proxy.s3.protocol.checksums import header_checksum, md5_of_header, text, trailer_algorithm
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime.checksum import hasher

# Of "123456789": CRCs as catalogues have them, XXHash by AWS's C runtime, the others by `openssl dgst`.
CHECK = {
    "crc32": "y/Q5Jg==",
    "crc32c": "4waSgw==",
    "crc64nvme": "rosUhgp5mIg=",
    "sha1": "98O8HYCOBHMq32eZZczDTKeuNEE=",
    "sha256": "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=",
    "sha512": "2eZ2LdHI6vbWGzxhkvxAjU1tXxF20MKRabwk5xw/J0rSf81YEbMT1oH35V7ALXPUmclUVba1u1A6z1dPuo/+hQ==",
    "md5": "JfnnlDI7RTiF9RgfG2JNCw==",
    "xxhash3": "ctyxi2ehff8=",
    "xxhash64": "jLhB20DmroM=",
    "xxhash128": "MxGUd+3l3NXpcWQnaB1YYA==",
}


def code_of(function, *arguments):
    with pytest.raises(S3Error) as caught:
        function(*arguments)
    return caught.value.code


@pytest.mark.parametrize("algorithm", SIZES)
def test_the_checksum_of_a_body(algorithm):
    found = hasher(algorithm)
    found.update(b"1234")
    found.update(memoryview(bytearray(b"56789")))
    assert text(found.digest()) == CHECK[algorithm]


@pytest.mark.parametrize("value", ["", "bad", "dv+Mqg", "dv+Mqg==x", "AAAAAAAAAAA=", "ü"])
def test_a_value_that_no_body_can_have_is_a_bad_digest(value):
    assert code_of(header_checksum, {"HTTP_X_AMZ_CHECKSUM_CRC32": value}) == "BadDigest"


def test_two_checksums_in_headers_are_refused():
    environ = {"HTTP_X_AMZ_CHECKSUM_CRC32": CHECK["crc32"], "HTTP_X_AMZ_CHECKSUM_SHA1": CHECK["sha1"]}
    assert code_of(header_checksum, environ) == "InvalidRequest"


@pytest.mark.parametrize("trailer", ["x-amz-checksum-md4", "x-amz-meta-a", "x-amz-checksum-crc32,x-amz-checksum-sha1"])
def test_only_a_known_checksum_may_come_behind_the_body(trailer):
    assert code_of(trailer_algorithm, {"HTTP_X_AMZ_TRAILER": trailer}) == "InvalidRequest"


def test_the_checksum_that_is_to_come_behind_the_body():
    assert trailer_algorithm({"HTTP_X_AMZ_TRAILER": " X-Amz-Checksum-CRC32C "}) == "crc32c"


@pytest.mark.parametrize("value", ["", "bad", "YWJyYWNhZGFicmE="])
def test_a_content_md5_that_is_none(value):
    assert code_of(md5_of_header, {"HTTP_CONTENT_MD5": value}) == "InvalidDigest"


def test_what_is_stored_comes_back():
    kept = Checksum("crc32", "y/Q5Jg==-3", "COMPOSITE")
    assert Checksum.load(kept.stored) == kept
    assert Checksum.load("md4=AAAA; type=FULL_OBJECT") is None
