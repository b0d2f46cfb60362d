"""The operator's page of targets, and the editor of a bucket's replication rules with its status."""

import pytest

from tests.browser.conftest import KEY
from tests.support.cluster import until

pytestmark = pytest.mark.long


def test_an_operator_adds_a_target_and_an_owner_replicates_a_bucket_to_it(cluster, operator, user, ask):
    person, account = operator, user.partition(":")[0]
    person.follows("Replication")
    person.sees("There are no targets.")
    person.presses("New target")
    fields = {"Name": "backup", "Address": cluster.endpoint, "Access key or user": user, "Secret": "wrong"}
    for label, text in {**fields, "Accounts that may use it": account, "Bandwidth limit in MiB/s": "2"}.items():
        person.types(label, text)
    person.presses("Add")
    person.sees("cannot be used")
    person.types("Secret", KEY)
    person.presses("Add")
    person.sees(f"{cluster.endpoint} (objstore)")
    person.presses("backup")
    person.types("Bandwidth limit in MiB/s", "5")
    person.presses("Save")
    person.sees("5.0 MiB/s")
    assert account in person.names()
    person.presses("Log out")

    for path in ("/original", "/original/<b>/old", "/original/other"):
        ask("PUT", path, b"")
    person.logs_in(user, KEY)
    person.goes_to("#/in/original")
    person.presses("Settings")
    person.presses("Edit replication")
    person.presses("Add a rule")
    person.types("Bucket at the target", "duplicate")
    person.types("Prefix", "<b>/")
    person.presses("Save")
    person.sees("The bucket duplicate at backup cannot be used")
    ask("PUT", "/duplicate")
    person.presses("Save")
    person.sees("1 rule")
    until(lambda: ask("GET", "/duplicate")[2] == b"<b>/old\n", "the object is copied")

    before = ask("GET", "/original", query="?s3=replication")[2]
    person.presses("Edit replication")
    person.sees("Everything acknowledged before")
    person.presses("Verify backup/duplicate")
    person.sees("Verified at")
    assert "0 of 1 version missing" in person.page()
    person.ticks("Copy permanent deletions")
    person.presses("Save")
    person.sees_no("Replication rules")
    changed = before.replace(b"<DeleteReplication><Status>Disabled", b"<DeleteReplication><Status>Enabled")
    assert ask("GET", "/original", query="?s3=replication")[2] == changed != before
    person.presses("Edit replication")
    person.presses("Remove the rule")
    person.presses("Save")
    until(lambda: ask("GET", "/original", query="?s3=replication")[0] == 404, "the rules are removed")

    person.reloads()
    person.presses("Log out")
    person.logs_in("cluster:admin", cluster.key("cluster:admin"))
    person.follows("Replication")
    person.presses("Remove backup")
    person.presses("Remove")
    person.sees("There are no targets.")
    assert person.complaints() == []
