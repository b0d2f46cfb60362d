"""The editor of a bucket's lifecycle rules."""

import pytest

from tests.support.cluster import until

TAGGED = (
    "<Rule><ID>tagged</ID><Filter><Tag><Key>a=b</Key><Value>c</Value></Tag></Filter><Status>Enabled</Status>"
    "<Expiration><Days>9</Days></Expiration></Rule>"
)


@pytest.mark.long
def test_rules_are_added_edited_and_removed_and_others_are_kept(owner, ask):
    def save():
        owner.presses("Save")
        owner.sees_no("Lifecycle rules")
        return ask("GET", "/aging", query="?s3=lifecycle")[2].decode()

    ask("PUT", "/aging")
    body = f"<LifecycleConfiguration>{TAGGED}</LifecycleConfiguration>".encode()
    assert ask("POST", "/aging", body, query="?s3=lifecycle&method=PUT")[0] == 200
    owner.goes_to("#/in/aging")
    owner.presses("Settings")
    owner.presses("Edit lifecycle")
    owner.sees("It is kept unchanged.")
    owner.presses("Add a rule")
    owner.types("Prefix", "logs/<&>")
    owner.presses("Save")
    owner.sees("Each rule needs at least one number of days.")
    owner.types("Expire objects after (days)", "30")
    owner.types("Delete noncurrent versions after (days)", "7")
    owner.types("Abort unfinished uploads after (days)", "2")
    stored = save()
    for part in ("<Prefix>logs/&lt;&amp;&gt;<", "<Days>30<", "<NoncurrentDays>7<", "<DaysAfterInitiation>2<"):
        assert part in stored
    assert "<Tag><Key>a=b</Key><Value>c</Value></Tag>" in stored and "<Days>9<" in stored

    owner.presses("Edit lifecycle")
    owner.types("Expire objects after (days)", "")
    owner.ticks("Enabled")
    stored = save()
    assert "<Days>30<" not in stored and "<NoncurrentDays>7<" in stored and "Disabled" in stored
    owner.sees("2 rules, 1 disabled")

    owner.presses("Edit lifecycle")
    owner.types("Move objects after (days)", "3")
    owner.types("Storage class for objects", "cold")
    owner.presses("Save")
    owner.sees("The storage class COLD has no storage policy.")
    owner.sees("Remove the rule")
    owner.runs("document.querySelectorAll('dialog fieldset button').forEach((button) => button.click())")
    save()
    until(lambda: ask("GET", "/aging", query="?s3=lifecycle")[0] == 404, "the bucket has no rules")
    assert owner.complaints() == []
