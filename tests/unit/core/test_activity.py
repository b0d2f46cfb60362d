"""The formats of request records, their redaction, and the conditions that select them."""

import json
import random
import re

import pytest

from objstore.core.activity.access_log import EVENT_TIME, BucketLogging, access_log_line, logged_records
from objstore.core.activity.json_lines import json_lines, parsed_line
from objstore.core.activity.record import AccessLogFacts, RequestItem, RequestRecord
from objstore.core.activity.redaction import abbreviated, redacted_target
from objstore.core.activity.selection import RecordFilter
from objstore.core.errors import BadRequest
from objstore.core.wire.audit_batch import packed_batches, unpacked_batch
from objstore.http.wsgi.request_notes import RequestNotes
from objstore.proxy.authz.reasons import BUCKET_ACL, OBJECT_ACL, POLICY
from objstore.proxy.middleware.monitoring.activity.records import record_of

FACTS = AccessLogFacts({("AUTH_a", "photos"): "setting"}, "HTTP/1.1", "s3.example", "", "AWS4-HMAC-SHA256")
RECORD = RequestRecord(
    1_800_000_000.25, "tx1", "s3", "GetObject", "AUTH_a", "photos", "2026/a b.jpg", "", "a:bob", "KEY1", "10.0.0.7",
    200, "", 0, 4096, 0.012, 0.004, "owns the account", "GET", "/photos/2026/a%20b.jpg", "curl/8", "", (), FACTS,
)  # fmt: skip
TEXTS = [
    name for name, value in RECORD._asdict().items() if isinstance(value, str) and name not in ("api", "counts_as")
]
ODD = '"\\\n\r\0\x1b []ü\u2028\ud800😀a-'
AWS_FIELD = re.compile(r'\[[^\]]*\](?= )|"[^"]*"|\S+')


def odd_record(seed):
    chance = random.Random(seed)
    return RECORD._replace(**{name: "".join(chance.choices(ODD, k=chance.randrange(6))) for name in TEXTS})


@pytest.mark.parametrize("seed", range(20))
def test_no_text_can_forge_a_line_or_a_field_of_the_audit_log(seed):
    record = odd_record(seed)
    (line,) = json_lines([record], 'n"1').splitlines()
    fields = json.loads(line)
    assert line.isascii() and fields["node"] == 'n"1'
    assert {name: fields[name] for name in TEXTS} == {name: getattr(record, name) for name in TEXTS}


@pytest.mark.parametrize("seed", range(20))
def test_no_text_can_forge_a_line_or_a_field_of_a_buckets_access_log(seed):
    (line,) = access_log_line(odd_record(seed), "a").splitlines()
    assert line.isascii() and len(AWS_FIELD.findall(line)) == 26


def test_an_access_log_line_has_the_fields_of_aws():
    assert access_log_line(RECORD, "a") == (
        'a photos [15/Jan/2027:08:00:00 +0000] 10.0.0.7 a:bob tx1 REST.GET.OBJECT 2026/a%20b.jpg "GET '
        '/photos/2026/a%20b.jpg HTTP/1.1" 200 - 4096 4096 12 4 "-" "curl/8" - tx1 SigV4 - AuthHeader s3.example - - -\n'
    )


@pytest.mark.parametrize(
    ("reason", "is_required"),
    [((POLICY, ["NoACLs"]), "-"), ((BUCKET_ACL, ["READ"]), "Yes"), ((OBJECT_ACL, ["READ"]), "Yes"), (None, "-")],
)
def test_an_acl_is_required_only_if_it_has_allowed_the_request(reason, is_required):
    notes, path = RequestNotes(), "/v1/AUTH_a/photos/k"
    notes.bucket, notes.key, notes.decisions[path, True] = "photos", "k", reason
    ended = ("GET", "200 OK", True, 0, 1, 0.0, 0.0, 0.0)
    record = record_of(notes, ended, ("tx1", True, "/photos/k", *[None] * 6), FACTS, 0.0)
    assert access_log_line(record, "a").split()[-1] == is_required


def test_each_item_has_a_line_and_goes_to_the_log_of_its_own_bucket():
    items = [RequestItem("DeleteObject", "AUTH_a", bucket, "k", "", 204, "", "") for bucket in ("photos", "other")]
    record = RECORD._replace(action="BulkDelete", bucket="", items=tuple(items))
    lines = list(map(json.loads, json_lines([record], "n1").splitlines()))
    assert [(each["bucket"], each["sent_bytes"], each["request_id"]) for each in lines] == [
        ("", 4096, "tx1"), ("photos", 0, "tx1"), ("other", 0, "tx1"),
    ]  # fmt: skip
    assert lines[0]["time"] == "2027-01-15T08:00:00.250000Z"
    assert [(each.bucket, is_item) for each, _, is_item in logged_records(record)] == [("photos", True)]


@pytest.mark.parametrize(
    ("partition", "name"),
    [
        ("", "p/2027-01-16-09-00-00-U"),
        ("DeliveryTime", "p/a/eu/photos/2027/01/16/2027-01-16-09-00-00-U"),
        (EVENT_TIME, "p/a/eu/photos/2027/01/15/2027-01-15-00-00-00-U"),
    ],
)
def test_log_objects_are_named_as_on_aws(partition, name):
    logging = BucketLogging.load(BucketLogging("logs", "p/", "a", "eu", partition).dump())
    assert logging.object_name("photos", 1_800_000_000, 1_800_090_000, "U") == name


@pytest.mark.parametrize(
    ("target", "shown"),
    [
        ("/b/k=v", "/b/k=v"),
        ("/b?acl&prefix=a=b&uploads=", "/b?acl&prefix=a=b&uploads="),
        ("/b?X-Amz-Signature=s&X-Amz-Expires=5", "/b?X-Amz-Signature=REDACTED&X-Amz-Expires=5"),
        ("/b?temp%5Furl_sig=s=t&unknown=s", "/b?temp%5Furl_sig=REDACTED&unknown=REDACTED"),
        ("/b?xprefix=s&=s", "/b?xprefix=REDACTED&=REDACTED"),
    ],
)
def test_only_known_parameters_keep_their_values(target, shown):
    assert redacted_target(target) == shown


def test_an_unknown_name_shows_at_most_half_of_itself():
    assert list(map(abbreviated, ["", "abcd", "a-long-secret-key"])) == ["", "ab...", "a-lo..."]


@pytest.mark.parametrize(
    ("name", "admitting", "refusing"),
    [
        ("path", ["photos", "/photos/", "photos/2026/a"], ["phot", "photos/2027"]),
        ("user", ["a:bob", "bob", "KEY1"], ["a", "bo"]),
        ("status", ["200", "403,2xx"], ["20", "4xx"]),
        ("api", ["s3", "swift,s3"], ["sts"]),
        ("text", ["A B.JPG", "10.0.0.7"], ["request_id"]),
        ("errors_only", [False], [True]),
        ("min_duration_us", [12_000], [12_001]),
    ],
)
def test_conditions(name, admitting, refusing):
    fields = parsed_line(json_lines([RECORD], "n1"))
    assert [each for each in admitting + refusing if RecordFilter.parse({name: each}).admits(fields)] == admitting


@pytest.mark.parametrize(
    "fields", [{"bucket": "b"}, {"status": ".*"}, {"status": 5}, {"api": "x"}, {"text": "x" * 3000}]
)
def test_an_invalid_condition_is_refused(fields):
    with pytest.raises(BadRequest):
        RecordFilter.parse(fields)


def test_batches_are_small_and_keep_every_line_in_order():
    chance = random.Random(1)
    lines = json_lines([RECORD._replace(key=chance.randbytes(500).hex()) for _ in range(200)], "n1")
    batches = packed_batches(lines)
    assert max(map(len, batches)) * 5000 < 64 << 20
    assert b"".join(unpacked_batch(json.dumps({"lines": each})) for each in batches) == lines
    assert unpacked_batch('{"lines": "AAAA"}') is None and parsed_line(lines[5:50]) is None
