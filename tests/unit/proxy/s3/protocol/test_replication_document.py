"""The ReplicationConfiguration document, as AWS's clients and mc write it."""

import pytest

from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.replication_document import render_replication_rules, replication_rules_of

ARN = "arn:minio:replication::t:b"
ON, OFF = "<Status>Enabled</Status>", "<Status>Disabled</Status>"
MARKERS = f"<DeleteMarkerReplication>{OFF}</DeleteMarkerReplication>"
TAG = "<Tag><Key>a</Key><Value>b</Value></Tag>"
BY_MC = (
    f"<Rule><ID>one</ID>{ON}<Priority>1</Priority><DeleteMarkerReplication>{ON}</DeleteMarkerReplication>"
    f"<DeleteReplication>{ON}</DeleteReplication><Destination><Bucket>{ARN}</Bucket></Destination>"
    "<Filter><Prefix></Prefix><And></And><Tag></Tag></Filter>"
    f"<SourceSelectionCriteria><ReplicaModifications>{ON}</ReplicaModifications></SourceSelectionCriteria>"
    f"<ExistingObjectReplication>{ON}</ExistingObjectReplication></Rule><Role></Role>"
)


def rule(content="", arn=ARN, destination=""):
    return f"<Rule>{ON}{content}<Destination><Bucket>{arn}</Bucket>{destination}</Destination></Rule>"


def parse(content, targets=("t",)):
    ids = iter(range(2000))
    body = f"<ReplicationConfiguration>{content}</ReplicationConfiguration>".encode()
    return replication_rules_of(body, targets, lambda: str(next(ids)))


def test_the_empty_elements_of_mc_select_everything():
    (found,) = parse(BY_MC).rules
    assert (found.destination, found.form, found.prefix, found.tags) == (("t", "b"), "Filter", "", ())
    assert found.copies_markers and found.copies_deletions and found.copies_existing and found.copies_replica_changes


@pytest.mark.parametrize(
    "content",
    [
        BY_MC,
        rule("<Prefix> a\n</Prefix>", "arn:aws:s3:::b", f"<StorageClass>GLACIER</StorageClass><Metrics>{ON}</Metrics>"),
        rule(f"{MARKERS}<Filter/>") + rule(f"{MARKERS}<Priority>2</Priority><Filter><Prefix/><And/>{TAG}</Filter>"),
        rule(f"{MARKERS}<Filter><And><Prefix>p</Prefix>{TAG}</And></Filter>") + "<Role>arn:aws:iam::1:role/t</Role>",
    ],
)
def test_a_rendered_document_has_the_same_rules(content):
    rules = parse(content)
    assert replication_rules_of(render_replication_rules(rules), ["t"], str) == rules


@pytest.mark.parametrize(
    ("role", "targets", "chosen"),
    [("arn:aws:iam::1:role/u", "tu", "u"), (ARN, "tu", "t"), ("other", "u", "u"), ("other", "tu", ""), ("", "", "")],
)
def test_the_role_or_the_only_target_completes_an_arn_of_aws(role, targets, chosen):
    assert parse(f"<Role>{role}</Role>" + rule(arn="arn:aws:s3:::b"), list(targets)).rules[0].target == chosen


@pytest.mark.parametrize(
    ("content", "code"),
    [
        ("<Role/>", "MalformedXML"),
        (rule() * 1001, "InvalidRequest"),
        (f"<Rule>{ON}</Rule>", "MalformedXML"),
        (rule().replace("Enabled", "On"), "MalformedXML"),
        (rule(arn="https://127.0.0.1/b"), "InvalidArgument"),
        (rule(arn="arn:aws:s3:::b/../c"), "InvalidArgument"),
        (rule("<ID>a</ID>") * 2, "InvalidRequest"),
        (rule(f"<ID>{'a' * 256}</ID>"), "InvalidArgument"),
        (rule(f"{MARKERS}<Filter/>") * 2, "InvalidRequest"),
        (rule("<Priority>-1</Priority>"), "InvalidArgument"),
        (rule("<Filter/>"), "InvalidRequest"),
        (rule(f"{MARKERS}<Prefix>a</Prefix><Filter/>"), "MalformedXML"),
        (rule(f"{MARKERS}<Filter><Prefix>a</Prefix>{TAG}</Filter>"), "MalformedXML"),
        (rule(f"{MARKERS}<Filter><And>{TAG}{TAG}</And></Filter>"), "InvalidTag"),
        (rule(f"{MARKERS}<Filter><ObjectSizeLessThan>1</ObjectSizeLessThan></Filter>"), "MalformedXML"),
        (rule(f"{MARKERS.replace(OFF, ON)}<Filter>{TAG}</Filter>"), "InvalidRequest"),
        (rule(f"<Prefix>{'a' * 1025}</Prefix>"), "InvalidRequest"),
        (rule(destination="<StorageClass>a&#10;b</StorageClass>"), "InvalidStorageClass"),
        (rule(destination=f"<ReplicationTime>{ON}</ReplicationTime>"), "NotImplemented"),
        (rule(destination="<Account>123</Account>"), "NotImplemented"),
    ],
    ids=lambda value: value[-60:],
)
def test_an_invalid_or_unsupported_document_is_refused(content, code):
    with pytest.raises(S3Error) as refused:
        parse(content)
    assert refused.value.code == code
