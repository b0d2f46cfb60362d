"""A versioned bucket whose container servers fail gets 503, never another error or an incomplete result."""

import pytest

from tests.support.object_filters import fails
from tests.support.s3_site import S3Site

ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.fixture
def marker(s3, bucket):
    """The id of the bucket's only delete marker, which hides one version."""
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    assert s3("PUT", bucket, "k", body=b"a").status == 200
    return s3("DELETE", bucket, "k").headers["x-amz-version-id"]


@pytest.mark.long
@pytest.mark.parametrize("query", [{}, {"delimiter": "."}, {"key-marker": "k", "version-id-marker": "null"}], ids=str)
def test_a_listing_fails_with_the_container_servers(s3, site, bucket, marker, query):
    site.faults.append(fails("GET", bucket))
    assert s3("GET", bucket, query={"versions": "", **query}).code == "ServiceUnavailable"
    assert site.get(f"/v1/AUTH_a/{bucket}", query="versions").status == 503


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("method", "path", "query"),
    [("GET", "", "versions"), ("GET", "/k", "version-id=1234567890.12345"), ("DELETE", "", "")],
    ids=["versions", "version", "deletion"],
)
def test_a_bucket_whose_settings_cannot_be_read_does_not_count_as_unversioned(
    nodes, monkeypatch, bucket, marker, method, path, query
):
    site = S3Site(nodes.proxy()).swift
    monkeypatch.setattr(
        nodes, "refuses", lambda kind, _, environ: (kind, environ["REQUEST_METHOD"]) == ("container", "HEAD")
    )
    assert site.request(method, f"/v1/AUTH_a/{bucket}{path}", query=query).status == 503
