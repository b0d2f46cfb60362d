"""The comparison of retentions at the ends of the calendar."""

import pytest

from objstore.client.copying.s3.attributes import RETENTION, covers, is_same

LAST = ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59.999Z", "9999-12-31T23:59:59-12:00")
ENDED = ("0001-01-01T00:00:00Z", "0001-01-01T00:00:00+14:00", "1969-12-31T23:59:59Z")


@pytest.mark.parametrize("last", LAST)
@pytest.mark.parametrize("earlier", [*ENDED, "2287-01-01T00:00:00Z"])
def test_the_last_date_covers_itself_and_every_earlier_one(last, earlier):
    assert is_same(RETENTION, f"COMPLIANCE {last}", f"COMPLIANCE {last}")
    assert covers(RETENTION, f"COMPLIANCE {last}", f"COMPLIANCE {earlier}")
    assert not covers(RETENTION, f"COMPLIANCE {earlier}", f"COMPLIANCE {last}")
