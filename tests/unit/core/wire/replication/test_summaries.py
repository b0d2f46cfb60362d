"""core/wire/replication/summaries.py: the exact encoding, and invalid requests and responses."""

import pytest

from objstore.core.errors import BadRequest
from objstore.core.wire.replication import summaries
from objstore.core.wire.replication.summaries import PartitionSummary

OURS = {"content-type": summaries.CONTENT_TYPE}
ONE, OTHER = PartitionSummary(b"s" * 16, b"d" * 16), PartitionSummary(b"t" * 16, b"e" * 16)


def test_a_request_names_partitions():
    assert summaries.encode_request([1, 258]) == b"\1\0\0\0\2\1\0\0"
    assert summaries.parse_request(summaries.encode_request(range(32))) == list(range(32))


@pytest.mark.parametrize(
    "body", [b"", b"\1\0\0", summaries.encode_request([7, 7]), summaries.encode_request(range(33))]
)
def test_an_invalid_request_is_refused(body):
    with pytest.raises(BadRequest):
        summaries.parse_request(body)


@pytest.mark.parametrize(
    ("headers", "body", "expected"),
    [
        (OURS, summaries.encode_response([ONE, OTHER]), {5: ONE, 3: OTHER}),
        (OURS, b"s" * 16 + b"d" * 16, {5: ONE}),
        (OURS, b"", {}),
        (OURS, summaries.encode_response([ONE, OTHER])[:-1], {}),
        (OURS, summaries.encode_response([ONE, OTHER, ONE]), {}),
        ({"content-type": "text/html"}, summaries.encode_response([ONE]), {}),
    ],
)
def test_an_answer_is_about_the_first_so_many(headers, body, expected):
    assert summaries.parse_response([5, 3], headers, body) == expected


def test_a_digest_is_of_all_suffixes_in_any_order():
    first, second = ("abc", "0" * 32), ("123", "1" * 32)
    contents = [{}, dict([first]), dict([first, second]), {"abd": "0" * 32}, {"abc": "1" * 32}]
    assert len({PartitionSummary.of(b"", each).digest for each in contents}) == len(contents)
    assert PartitionSummary.of(b"", dict([second, first])) == PartitionSummary.of(b"", dict([first, second]))
