"""Websites whose objects were written through the Swift API."""

import pytest

from tests.s3.bucket_settings import elements
from tests.support.both_apis import Site
from tests.support.iam import OWNER

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_a_public_manifest_does_not_reveal_private_segments_on_a_website(nodes):
    site = Site(nodes.proxy())
    name = site.bucket()
    website = elements(WebsiteConfiguration=elements(IndexDocument=elements(Suffix="index.html")))
    assert site.s3(OWNER, "PUT", f"/{name}?website", website.encode()).status == 200
    assert site.s3(OWNER, "PUT", f"/{name}/private", b"secret").status == 200
    manifest = f'[{{"path": "/{name}/private"}}]'.encode()
    assert site.swift(OWNER, "PUT", f"/{name}/page", manifest, "multipart-manifest=put").status == 201
    assert site.s3(OWNER, "PUT", f"/{name}/page?acl", x_amz_acl="public-read").status == 200
    page = site.get("/page", {"host": f"{name}.s3-website.localhost"})
    assert page.status == 409 and b"may not be read" in page.body and b"secret" not in page.body
