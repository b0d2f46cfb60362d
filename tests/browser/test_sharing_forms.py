"""The forms for a bucket's CORS rules and public prefixes, for IAM's actions, and for the targets of events."""

import json

import pytest

from tests.browser.conftest import KEY
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.iam import allow, policy

pytestmark = pytest.mark.long


def test_cors_rules_and_a_public_prefix_take_effect(owner, cluster, user):
    bucket, s3, anyone = (
        f"site-{owner.number}",
        Client(cluster.address, Signer(user, KEY)),
        Client(cluster.address, None),
    )
    for path in ("", "/public/a", "/private"):
        assert s3.put(f"/{bucket}{path}").status == 200
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("Settings")
    owner.presses("Edit cors")
    owner.presses("Add a rule")
    owner.types("Origins", "example.com/foo")
    assert "is not an origin" in owner.why_disabled()
    owner.types("Origins", "https://app.example.com")
    owner.presses("Save")
    owner.sees("1 rule")
    found = s3.get(f"/{bucket}/private", {"Origin": "https://app.example.com"})
    assert found.headers["access-control-allow-origin"] == "https://app.example.com"
    for prefixes, expected in (("public/", [200, 403]), ("", [403, 403])):
        owner.presses("Edit public prefixes")
        owner.types("Prefixes, one on each line", prefixes)
        owner.presses("Save")
        owner.sees_no("one on each line")
        assert [anyone.get(f"/{bucket}/{key}").status for key in ("public/a", "private")] == expected
    assert owner.complaints() == []


def test_a_mistyped_action_is_refused(owner):
    owner.goes_to("#/identities/policies")
    owner.presses("New policy")
    owner.types("Name", "readers")
    owner.types("Policy", policy(allow(["s3:List*", "s3:GetObjekt"])))
    owner.presses("Create")
    owner.sees("There is no action s3:GetObjekt.")
    owner.types("Policy", policy(allow(["s3:List*", "s3:GetObject"])))
    owner.presses("Create")
    until(lambda: "readers" in owner.names(), "the policy is listed")


def test_an_event_target_is_added_tested_and_removed(operator, cluster):
    def names():
        return cluster.objstore("events", "list", cluster.directory.root, "--json")[1]

    name = f"hook{operator.number}"
    operator.follows("Events")
    operator.presses("New target")
    operator.types("Name", name)
    operator.types("Address", f"{cluster.console_url}/no-receiver")
    operator.presses("Add")
    operator.presses(f"Test {name}")
    operator.sees("did not confirm the test message")
    assert json.dumps(name) in names()
    operator.presses("Close")
    operator.presses(f"Remove {name}")
    operator.presses("Remove")
    operator.sees_no(name)
    assert json.dumps(name) not in names()
