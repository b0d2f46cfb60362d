"""Dates at the ends of the calendar and of the timestamps, in the parsers that take them from users."""

import time
from xml.etree.ElementTree import fromstring

import pytest

from objstore.cli.expiry import expiry
from objstore.core.http.conditional import parse_http_date
from objstore.core.timestamp import LAST_DATE_S, MAX_TICKS, Timestamp
from objstore.migrate.importing.identities import stores
from objstore.proxy.object_layer.entries import listing
from objstore.proxy.s3.protocol import lifecycle_document
from objstore.proxy.s3.protocol.errors import S3Error


@pytest.mark.parametrize(
    "text", ["9999-12-31T23:59:59.999999999Z", "9999-12-31T12:00:00-12:00", "0001-01-01T00:00:00Z"]
)
def test_a_lifecycle_date_that_could_not_be_shown_again_is_refused(text):
    with pytest.raises(S3Error):
        lifecycle_document._date_s(fromstring(f"<Expiration><Date>{text}</Date></Expiration>"))


@pytest.mark.parametrize("text", [str(LAST_DATE_S + 1), "3000000d", "9999999w"])
def test_a_command_refuses_an_expiry_after_the_year_9999(text):
    assert expiry("9999-12-31T23:59:59Z", time.time()) == LAST_DATE_S
    with pytest.raises(ValueError, match="up to 9999-12-31T23:59:59Z"):
        expiry(text, time.time())


@pytest.mark.parametrize("text", ["9999-12-31T23:59:59.999999999Z", "9999-12-31T23:59:59-12:00"])
def test_an_imported_key_expires_in_the_year_9999_at_the_latest(text):
    assert stores._seconds(text) == LAST_DATE_S


def test_the_offset_in_the_date_of_a_condition_counts():
    assert parse_http_date("Thu, 01 Jan 1970 02:00:00 +0200") == parse_http_date("Thu, 01 Jan 1970 00:00:00 GMT") == 0


def test_a_listing_of_versions_can_begin_at_the_last_timestamp():
    assert listing._query({"marker": "a"}, Timestamp(MAX_TICKS), is_within_key=True)["marker"].startswith("a\0")
