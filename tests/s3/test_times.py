"""The modification time of an object is never in the future, and headers, listings and copy results agree on it."""

from datetime import datetime
from email.utils import parsedate_to_datetime

import pytest

pytestmark = pytest.mark.cluster


def seconds(text):
    """Of a time in a document, truncated like the time in a header."""
    return int(datetime.fromisoformat(text).timestamp())


def test_a_new_object_is_not_newer_than_the_response_that_reports_it(main, empty_bucket):
    main.put(f"{empty_bucket}/source", b"x")
    copied = main.put(f"{empty_bucket}/copy", headers={"x-amz-copy-source": f"{empty_bucket}/source"})
    listed = main.get(empty_bucket, prefix="copy")
    header = parsedate_to_datetime(main.head(f"{empty_bucket}/copy").headers["last-modified"]).timestamp()
    assert [seconds(text) for text in copied.texts("LastModified") + listed.texts("Contents/LastModified")] == [
        header
    ] * 2
    assert header <= parsedate_to_datetime(copied.headers["date"]).timestamp()
