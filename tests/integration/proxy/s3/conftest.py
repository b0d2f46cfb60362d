"""Fixtures shared by the tests of S3 operations."""

import pytest

from tests.support.s3_site import S3Site


@pytest.fixture
def s3(nodes):
    return S3Site(nodes.proxy())


@pytest.fixture
def site(s3):
    """A Swift API client of the same site."""
    return s3.swift


@pytest.fixture
def bucket(s3):
    return s3.bucket()
