"""Without minio_defaults, none of its allowances for browsers and scripts applies."""

import time

import pytest

from tests.s3.signing import Signer
from tests.support.both_apis import HOST, Site

MAIN, SIGNER = "main:owner", Signer("main:owner", "secret")


@pytest.fixture
def site(nodes):
    return Site(nodes.proxy(), default_cors_origins="*")


def test_awss_behaviour_stays(site):
    key = f"/{site.bucket()}/k"
    assert site.s3(MAIN, "PUT", key, b"x", x_amz_acl="public-read").status == 200
    assert "access-control-allow-credentials" not in site.s3(MAIN, "GET", key, origin="https://app.example").headers
    assert site.s3(None, "GET", f"{key}?response-content-disposition=attachment").status == 400
    url = SIGNER.url("PUT", key, {"host": HOST}, 60, time.time())
    assert site.s3(None, "PUT", url, b"y", x_amz_acl="private").status == 403
    assert (
        site.s3(None, "GET", key, **SIGNER.header_without_hash("GET", key, {"host": HOST}, b"", time.time())).status
        == 400
    )
    assert site.s3(MAIN, "GET", f"{key}?versionId=0b7d7f2e-51d1-4c5e-9f0a-3d2c1b0a9f8e").status == 400
