"""Values of settings that no request could match."""

import pytest

from objstore.admin.configuration.mistyped_values import expectation_for


@pytest.mark.parametrize(
    ("key", "valid", "mistyped"),
    [
        ("location", "eu-west-1", "eu west/1"),
        ("location", "US", "a,b"),
        ("storage_domain", "s3.example.com, localhost", "http://s3.example.com"),
        ("storage_domain", ".example.com", "example.com:9000"),
        ("default_cors_origins", "https://*.example.com http://[::1]:3000/", "example.com/foo"),
        ("default_cors_origins", "*", "https://example.com/foo"),
        ("default_cors_origins", "*.example.com, app://local", "example.com"),
    ],
)
def test_a_mistyped_value_is_told_from_a_valid_one(key, valid, mistyped):
    assert expectation_for(f"s3api.{key}", valid) == "" != expectation_for(f"s3api.{key}", mistyped)
