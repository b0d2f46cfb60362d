"""core/wire/object_change.py and core/wire/object_read.py."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.timestamp import Timestamp
from objstore.core.wire import object_change, object_read
from objstore.core.wire.consistency.times import ReplicaTimes
from tests.support.objects import ts

SLO, OTHER = "x-object-sysmeta-slo-etag", "x-object-sysmeta-other"


@pytest.mark.parametrize(("value", "cleans"), [(None, True), ("t", True), ("true", True), ("f", False), ("no", False)])
def test_who_is_told_nothing_cleans_the_queue(value, cleans):
    assert object_change.cleans_queue({object_change.CLEANS_QUEUE: value}.get) is cleans


def test_the_expirer_deletes_what_was_to_go_then():
    header = object_change.expiration(ts(1795238402)).get
    assert object_change.if_delete_at(header) == 1795238402
    assert not object_change.cleans_queue(header)
    assert object_change.if_delete_at(object_change.expiration(ts(5), is_unconditional=True).get) is None


@pytest.mark.parametrize("text", ["", "soon", "5.x", "-5", "\uff15"])
def test_a_strange_time_of_expiry_is_refused(text):
    with pytest.raises(BadRequest, match="X-If-Delete-At"):
        object_change.if_delete_at({"x-if-delete-at": text}.get)


@pytest.mark.parametrize(
    ("names", "expected"), [(None, "own"), (SLO, "slo"), (f"{OTHER}, {SLO.upper()}", "slo"), (OTHER, "own")]
)
def test_conditions_are_about_the_first_etag_that_the_object_has(names, expected):
    assert object_read.compared_etag({object_read.ETAG_IS_AT: names}.get, {SLO: "slo"}, "own") == expected


@pytest.mark.parametrize(("names", "is_whole"), [(None, False), (OTHER, False), (f"{OTHER},{SLO}", True)])
def test_some_objects_are_sent_whole(names, is_whole):
    assert object_read.ignores_range({object_read.WHOLE_IF_PRESENT: names}.get, {SLO: "slo"}) is is_whole


def test_times_are_read_as_they_were_said():
    headers = {}
    changed, written = Timestamp(ts(9).ticks, 1), ts(5)
    object_read.add_timestamps(headers, changed, written)
    assert ReplicaTimes.of(True, headers) == ReplicaTimes(written, changed, True)
    assert headers["x-timestamp"] == ts(9).normal
    assert ReplicaTimes.of(False, object_read.not_found_headers(changed)) == ReplicaTimes(changed, changed, False)
    assert not ReplicaTimes.of(False, object_read.not_found_headers(None)).is_known
