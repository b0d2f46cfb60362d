"""proxy/s3/forms/policy.py, and the redirect of proxy/s3/forms/upload.py."""

from base64 import b64encode, encodebytes

import pytest

from objstore.proxy.s3.forms.policy import PostPolicy, SizeRange
from objstore.proxy.s3.forms.upload import redirect_url
from objstore.proxy.s3.protocol.errors import S3Error


def policy(conditions, expiration='"2030-01-01T00:00:00Z"'):
    text = f'{{"expiration": {expiration}, "conditions": [{conditions}]}}'
    return PostPolicy.parse(b64encode(text.encode()).decode())


@pytest.mark.parametrize(
    ("conditions", "fields"),
    [
        ('{"KEY": "a"}', {"key": "a"}),
        ('["EQ", "$Key", "a"], \n', {"key": "a"}),
        (r'["eq", "$key", "\$a\\$\v"]', {"key": "$a\\$\v"}),
        ('["eq", "$key", "a,]"]', {"key": "a,]"}),
        ('["starts-with", "$acl", ""]', {}),
        ('{"success_action_status": 201}', {"success_action_status": "201"}),
        ('["starts-with", "$content-type", "image/"]', {"content-type": "image/png, image/gif"}),
        ("", {"policy": "p", "x-amz-signature": "s", "x-amz-checksum-crc32": "c"}),
    ],
)
def test_policy_allows(conditions, fields):
    policy(conditions).check(fields, 0)


@pytest.mark.parametrize(
    ("conditions", "fields", "message"),
    [
        ('{"key": "a"}', {"key": "A"}, r'failed: \["eq", "\$key", "a"\]'),
        ('{"key": "a"}', {}, "failed"),
        ('["starts-with", "$key", "a"], ["starts-with", "$key", "ab"]', {"key": "ac"}, "failed"),
        ('{"x-amz-security-token": "secret"}', {}, r'token", "\.\.\."'),
        ("", {"bucket": "b"}, "Extra input fields: bucket"),
    ],
)
def test_policy_denies(conditions, fields, message):
    with pytest.raises(S3Error, match=f"AccessDenied.*{message}"):
        policy(conditions).check(fields, 0)


def test_policy_expires_at_its_time():
    parsed = policy("", '"1970-01-01T00:01:00.000Z"')
    parsed.check({}, 59.9)
    with pytest.raises(S3Error, match="Policy expired"):
        parsed.check({}, 60)


def test_size_ranges_are_intersected():
    assert policy('["content-length-range", "1", 1e3], ["Content-Length-Range", 5, 2000]').sizes == SizeRange(5, 1000)


@pytest.mark.parametrize(
    "conditions",
    [
        "{}",
        "[]",
        "null",
        '{"key": null}',
        '{"key": ["a"]}',
        '["eq", "key", "a"]',
        '["ends-with", "$key", "a"]',
        '["eq", "$key"]',
        '["content-length-range", 0]',
        '["content-length-range", -1, 0]',
        '["content-length-range", 2, 1]',
        '["content-length-range", 0, NaN]',
        pytest.param("[" * 15_000, id="deep"),
    ],
)
def test_malformed_condition_is_refused(conditions):
    with pytest.raises(S3Error, match="InvalidPolicyDocument"):
        policy(conditions)


@pytest.mark.parametrize("expiration", ["5", '"2030-01-01 00:00:00+00:00"', '"2030-13-01T00:00:00Z"', '"2030-01-01"'])
def test_malformed_expiration_is_refused(expiration):
    with pytest.raises(S3Error, match=r"InvalidPolicyDocument.*expiration"):
        policy("", expiration)


@pytest.mark.parametrize("encoded", ["{}", "e30=", "W10=", "/w==", "ä"])
def test_malformed_document_is_refused(encoded):
    with pytest.raises(S3Error, match="InvalidPolicyDocument"):
        PostPolicy.parse(encoded)


def test_base64_may_have_line_breaks():
    text = b'{"expiration": "2030-01-01T00:00:00Z", "conditions": [{"bucket": "photos"}]}'
    assert PostPolicy.parse(encodebytes(text).decode()).conditions == (("eq", "bucket", "photos"),)


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("https://a.example/x#top", "https://a.example/x?key=a%20b#top"),
        (" http://a.example/ä?q=%20\n", "http://a.example/%C3%A4?q=%20&key=a%20b"),
        ("http://a.example/\r\nSet-Cookie: a", "http://a.example/%0D%0ASet-Cookie:%20a?key=a%20b"),
        ("javascript:alert(1)", None),
        ("/relative", None),
        ("http://[", None),
    ],
)
def test_redirect_url(url, expected):
    assert redirect_url(url, {"key": "a b"}) == expected
