"""The editors of a bucket's event rules and of its website."""

import pytest

from tests.support.cluster import until

pytestmark = pytest.mark.long

TOPIC = (
    "<TopicConfiguration><Id>&lt;b&gt;id</Id><Topic>arn:minio:sqs::indexer:webhook</Topic>"
    "<Event>s3:ObjectCreated:Copy</Event><Filter><S3Key><FilterRule><Name>prefix</Name><Value>two\nlines</Value>"
    "</FilterRule></S3Key></Filter></TopicConfiguration>"
)
ROUTING = (
    "<RoutingRules><RoutingRule><Condition><HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals>"
    "<KeyPrefixEquals> old/\n</KeyPrefixEquals></Condition><Redirect><HostName>example.test</HostName>"
    "<HttpRedirectCode>307</HttpRedirectCode><Protocol>https</Protocol><ReplaceKeyPrefixWith></ReplaceKeyPrefixWith>"
    "</Redirect></RoutingRule></RoutingRules>"
)


def test_event_rules_use_the_operators_targets_and_keep_what_s3_has_stored(cluster, owner, user, ask):
    def stored():
        return ask("GET", "/noisy", query="?s3=notification")[2].decode()

    def save():
        owner.presses("Save")
        owner.sees_no("Event rules")
        return stored()

    ask("PUT", "/noisy")
    owner.goes_to("#/in/noisy")
    owner.presses("Settings")
    owner.presses("Edit events")
    owner.sees("objstore events add NAME URL")
    assert "Add a rule" not in owner.page()
    owner.presses("Cancel")

    # No object changes in this test, so the target receives nothing.
    target = ("indexer", f"{cluster.endpoint}/healthcheck", "--account", f"AUTH_{user.partition(':')[0]}")
    assert cluster.objstore("events", "add", cluster.directory.root, *target)[0] == 0
    until(lambda: b"indexer" in ask("GET", "/noisy", query="?s3=notification-targets")[2], "the target is offered")
    owner.presses("Edit events")
    owner.presses("Add a rule")
    owner.chooses_option("Target", "indexer (webhook)")
    owner.ticks("An object is created")
    owner.presses("Save")
    owner.sees("Each rule needs at least one type of event.")
    owner.ticks("An object is removed")
    owner.types("Prefix", "in/<&>")
    owner.types("Suffix", ".jpg")
    found = save()
    for part in ("::indexer:webhook</Queue><Event>s3:ObjectRemoved:*</Event><Filter>", ">in/&lt;&amp;&gt;<", ">.jpg<"):
        assert part in found
    owner.sees("1 rule")

    body = f"<NotificationConfiguration>{TOPIC}</NotificationConfiguration>".encode()
    assert ask("POST", "/noisy", body, query="?s3=notification&method=PUT")[0] == 200
    before = stored()
    owner.presses("Edit events")
    owner.sees("<b>id")
    owner.ticks("An object expires")
    assert save().replace("<Event>s3:LifecycleExpiration:*</Event>", "", 1) == before != stored()

    owner.presses("Edit events")
    owner.presses("Remove the rule")
    assert "Topic" not in save() and owner.complaints() == []


def test_a_website_is_set_up_and_its_link_opens_it(owner, ask):
    ask("PUT", "/homepage")
    ask("PUT", "/homepage/new/index.html", b"Welcome", {"Content-Type": "text/html"})
    owner.goes_to("#/in/homepage")
    owner.presses("Settings")
    owner.presses("Edit website")
    owner.chooses_option("Website", "Serve the bucket's objects")
    owner.sees("The bucket is not public, so visitors cannot read its pages.")
    owner.types("Error document", " 404.html ")
    owner.presses("Add a redirect")
    owner.presses("Save")
    owner.sees("A redirect must change the host, the protocol or the key.")
    owner.types("If the key starts with", "old/")
    owner.types("Replacement", "new/")
    owner.presses("Save")
    owner.sees("(the bucket is not public)")
    assert b"<Key>404.html</Key>" in ask("GET", "/homepage", query="?s3=website")[2]
    owner.presses("Edit public access")
    owner.chooses_option("Access without a login", "Anyone can download objects")
    owner.presses("Save")
    owner.sees_no("not public")
    assert owner.complaints() == []
    owner.opens(owner.runs("return document.querySelector('dialog a').href") + "old/")
    owner.sees("Welcome")


def test_the_website_editor_keeps_routing_rules_and_warns_before_it_removes_them(owner, ask):
    def stored():
        return ask("GET", "/routed", query="?s3=website")[2].decode()

    ask("PUT", "/routed")
    body = f"<WebsiteConfiguration><IndexDocument><Suffix>a</Suffix></IndexDocument>{ROUTING}</WebsiteConfiguration>"
    assert ask("POST", "/routed", body.encode(), query="?s3=website&method=PUT")[0] == 200
    before = stored()
    owner.goes_to("#/in/routed")
    owner.presses("Settings")
    owner.presses("Edit website")
    owner.types("Index document", "b")
    owner.presses("Save")
    owner.sees_no("Static website")
    assert stored() == before.replace("<Suffix>a<", "<Suffix>b<")

    owner.presses("Edit website")
    owner.chooses_option("Website", "Redirect all requests to another host")
    owner.sees("and all redirect rules")
    owner.types("Redirect to the host", "https://example.test")
    owner.presses("Save")
    owner.sees("without a scheme")
    owner.types("Redirect to the host", "example.test")
    owner.presses("Save")
    owner.sees("redirects to example.test")
    owner.presses("Edit website")
    owner.chooses_option("Website", "Off")
    owner.presses("Save")
    until(lambda: "NoSuchWebsiteConfiguration" in stored(), "the website is off")
    assert owner.complaints() == []
