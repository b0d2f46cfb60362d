"""Object lock in the console: a bucket's configuration, the lock of a version, and refused deletions."""

import json

import pytest

from tests.browser.conftest import KEY
from tests.support.cluster import until

pytestmark = pytest.mark.long

UNDERSTOOD = "I understand that this cannot be undone"
BYPASS = "Bypass the governance retention"
UNTIL = "Retain until (your local time)"
RULE = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"


def can_submit(person):
    return not person.why_disabled()


def set_date(person, value):
    """The order of the keys for a date depends on the browser's language, so a script enters it."""
    person.sees(UNTIL)
    script = "const field = document.querySelector('dialog [type=datetime-local]'); field.value = arguments[0];"
    person.runs(f"{script} field.dispatchEvent(new Event('input', {{bubbles: true}}))", value)


def create_locked(ask, bucket, rule=""):
    ask("PUT", f"/{bucket}", headers={"X-Versions-Enabled": "true"})
    body = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    assert ask("POST", f"/{bucket}", body.encode(), query="?s3=object-lock&method=PUT")[0] == 200


def versions(ask, bucket):
    return json.loads(ask("GET", f"/{bucket}", query="?versions&format=json")[2])


def test_lock_is_enabled_at_creation_and_versioning_cannot_be_suspended(owner, ask):
    owner.presses("New bucket")
    owner.types("Name", "vault")
    owner.ticks("Enable object lock")
    owner.chooses_option("Default retention", "Governance: a permitted user can lift it")
    owner.types("Period", "7")
    owner.sees("--lock governance:7d")
    owner.presses("Create")
    owner.follows("vault")
    assert b"<Mode>GOVERNANCE</Mode><Days>7</Days>" in ask("GET", "/vault", query="?s3=object-lock")[2]
    owner.presses("Settings")
    owner.sees("retained for 7 days in governance mode")
    owner.presses("Edit versioning")
    owner.sees("It cannot be suspended, because the bucket has object lock.")
    assert owner.runs("return document.querySelectorAll('dialog input').length") == 0
    owner.presses("Close")
    owner.presses("Edit object lock")
    owner.chooses_option("Default retention", "None")
    owner.presses("Save")
    owner.sees("On, without a default retention")
    assert owner.complaints() == []


def test_a_compliance_default_is_confirmed_for_its_exact_period(owner, ask):
    ask("PUT", "/later")
    owner.goes_to("#/in/later")
    owner.presses("Settings")
    owner.presses("Edit object lock")
    owner.ticks("Enable object lock")
    owner.chooses_option("Default retention", "Compliance: nobody can lift it")
    owner.sees("will be able to delete a new version for 30 days")
    assert not can_submit(owner)
    owner.ticks(UNDERSTOOD)
    assert can_submit(owner)
    owner.chooses_option("Unit", "Years")
    owner.sees("for 30 years")
    assert not can_submit(owner)
    owner.ticks(UNDERSTOOD)
    owner.presses("Save")
    owner.sees("retained for 30 years in compliance mode")
    assert owner.complaints() == []


def test_a_version_is_held_retained_and_deleted_only_with_the_bypass(owner, ask):
    create_locked(ask, "held", RULE)
    ask("PUT", "/held/<b>&o", b"x")
    owner.goes_to("#/in/held")
    owner.presses("<b>&o")
    owner.sees("in governance mode")
    owner.sees("Storage class\nSTANDARD")
    owner.presses("Lock the current version")
    set_date(owner, "2099-05-06T07:08")
    assert BYPASS not in owner.page()
    owner.ticks("Legal hold, which lasts until it is released")
    owner.presses("Save")
    owner.sees("Until 6 May 2099, 07:08")
    owner.sees("Legal hold\nOn")
    owner.presses("Delete the current version")
    owner.sees("This version is under a legal hold.")
    assert not can_submit(owner) and BYPASS not in owner.page()
    owner.presses("Cancel")

    owner.presses("Lock the current version")
    owner.ticks("Legal hold, which lasts until it is released")
    set_date(owner, "2098-05-06T07:08")
    assert not can_submit(owner)
    owner.ticks(BYPASS)
    owner.presses("Save")
    owner.sees("Until 6 May 2098")
    owner.sees("Legal hold\nOff")
    owner.presses("Delete the current version")
    owner.sees("retained in governance mode until 6 May 2098")
    assert not can_submit(owner)
    owner.ticks(BYPASS)
    owner.presses("Delete")
    owner.sees("No objects yet")
    assert versions(ask, "held") == [] and owner.complaints() == []


def test_an_earlier_version_in_compliance_mode_stays_and_so_does_its_bucket(owner, ask):
    create_locked(ask, "kept")
    for data in (b"first", b"second"):
        ask("PUT", "/kept/o", data)
    owner.goes_to("#/in/kept")
    owner.presses("o")
    owner.presses_first("Lock the version of")
    owner.chooses_option("Retention", "Compliance: nobody can lift it")
    set_date(owner, "2099-05-06T07:08")
    owner.sees("will be able to delete this version before 6 May 2099, 07:08")
    assert not can_submit(owner)
    owner.ticks(UNDERSTOOD)
    owner.presses("Save")
    owner.sees_no(UNDERSTOOD)
    owner.sees("Retention\nNone")
    owner.presses_first("Delete the version of")
    owner.sees("Nobody can delete it before 6 May 2099")
    assert not can_submit(owner) and BYPASS not in owner.page()

    owner.goes_to("#/")
    owner.presses("Delete kept")
    owner.ticks("Also delete versions that are retained in governance mode")
    owner.types("Type or paste its name to confirm", "kept")
    owner.presses("Delete")
    owner.sees("Nothing was deleted, because a version of 'o' cannot be deleted.")
    assert ask("GET", "/kept/o")[2] == b"second" and owner.complaints() == []


def test_deleting_a_bucket_bypasses_governance_only_on_request(owner, ask):
    create_locked(ask, "governed", RULE)
    ask("PUT", "/governed/o", b"x")
    owner.reloads()
    owner.presses("Delete governed")
    owner.types("Type or paste its name to confirm", "governed")
    owner.presses("Delete")
    owner.sees("Nothing was deleted")
    assert "governance" in owner.page().partition("Nothing was deleted")[2].lower()
    assert ask("GET", "/governed/o")[2] == b"x"
    owner.ticks("Also delete versions that are retained in governance mode")
    owner.presses("Delete")
    until(lambda: ask("HEAD", "/governed")[0] == 404, "the bucket is deleted")


def test_a_writer_without_the_permission_cannot_bypass_governance(cluster, user, ask):
    account, writer = user.partition(":")[0], user.replace("owner", "writer")
    cluster.add_user(writer, KEY)
    headers = {"X-Storage-User": writer, "X-Storage-Pass": KEY}
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=headers)[0] == 200, "the proxy knows the user")
    create_locked(ask, "written", RULE)
    statement = {"Effect": "Allow", "Action": "s3:DeleteObjectVersion", "Resource": "arn:aws:s3:::written/*"}
    statement["Principal"] = {"AWS": f"arn:aws:iam::{account}:user/writer"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    assert ask("POST", "/written", policy, query="?s3=policy&method=PUT")[0] == 204
    ask("PUT", "/written/o", b"x")
    query = f"?s3=objectVersion&method=DELETE&key=o&versionId={versions(ask, 'written')[0]['version_id']}"
    bypass = {"x-amz-bypass-governance-retention": "true"}
    status, _, body = cluster.request("POST", "/written", b"", bypass, user=writer, account=account, query=query)
    assert (status, b"governance" in body.lower()) == (403, True), body
    assert [ask("POST", "/written", b"", each, query=query)[0] for each in ({}, bypass)] == [403, 204]
