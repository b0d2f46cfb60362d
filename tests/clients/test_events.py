"""Events reach real brokers, and mc and aws set notification rules."""

import json
import re

import pytest

from tests.clients import brokers, s3, tools
from tests.clients.drivers import Command
from tests.clients.test_first_pages import MC
from tests.cluster.test_events import KEY, PATIENCE_S, Site
from tests.support.cluster import until
from tests.support.events import Webhook, summary
from tests.support.packages import programs

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    found = Site(tmp_path_factory.mktemp("events"), nodes=1, replicas=1)
    with found.cluster:
        yield found


@pytest.mark.parametrize("kind", [brokers.Redis, brokers.RabbitMq, brokers.Kafka])
def test_events_reach_a_broker_with_and_without_tls_and_wait_while_it_is_down(site, tmp_path, kind):
    (tmp_path / "password").write_text(brokers.PASSWORD + "\n")
    (tmp_path / "wrong").write_text("wrong")
    name = kind.__name__.lower()

    def add(target, url, *options, secret="password"):
        code, _, errors = site.events("add", target, url, "--secret-file", tmp_path / secret, "--replace", *options)
        assert code == 0, errors

    def keys():
        return {key for body in broker.received() for _, key in summary(json.loads(body).get("Records", ()))}

    with kind(tmp_path) as broker:
        add(name, broker.url(False))
        until(lambda: site.events("test", name)[0] == 0, "the broker confirms a message", PATIENCE_S, 1)
        add(f"{name}-tls", broker.url(True), "--ca-file", broker.ca_file, secret="wrong")
        assert site.events("test", f"{name}-tls")[0] == 1
        add(f"{name}-tls", broker.url(True))
        assert "certificate" in site.events("test", f"{name}-tls")[2]
        add(f"{name}-tls", broker.url(True), "--ca-file", broker.ca_file)
        site.s3.put(f"/{name}")
        for target, prefix in ((name, "plain"), (f"{name}-tls", "tls")):
            assert site.rules("set", name, "--target", target, "--prefix", prefix)[0] == 0
            assert site.s3.put(f"/{name}/{prefix}-1", b"x").status == 200
        until(lambda: keys() == {"plain-1", "tls-1"}, "the events arrive", PATIENCE_S, 1)
        broker.kill()
        for prefix in ("plain", "tls"):
            assert site.s3.put(f"/{name}/{prefix}-2", b"x").status == 200
        until(lambda: site.listed()[name]["error"], "the failure is reported", PATIENCE_S, 2)
        broker.start()
        until(lambda: {"plain-2", "tls-2"} <= keys(), "the backlog arrives", PATIENCE_S, 1)
        if kind is brokers.RabbitMq:
            add(name, broker.url(False).replace("=events", "=missing"))
            assert "NO_ROUTE" in site.events("test", name)[2]
    assert brokers.PASSWORD not in site.cluster.logs()


def test_mc_and_aws_read_and_extend_the_rules_of_each_other(site, tmp_path):
    environ = s3.environ(site.cluster) | {"AWS_ACCESS_KEY_ID": "ann:user", "AWS_SECRET_ACCESS_KEY": KEY}
    aws = Command(tools.python_with("s3").parent / "aws", environ)
    mc = Command(
        tools.from_conda_forge("mc", MC), {"MC_CONFIG_DIR": str(tmp_path), "MC_UPDATE": "off", "NO_PROXY": "*"}
    )
    mc.output(["alias", "set", "ours", site.cluster.endpoint, "ann:user", KEY])
    with Webhook() as hook:
        arn = site.events("add", "hook", hook.url)[1].strip()
        mc.output(["mb", "ours/photos"])
        wanted = {"QueueConfigurations": [{"Id": "aws", "QueueArn": arn, "Events": ["s3:ObjectRemoved:*"]}]}
        configuration = ["--notification-configuration", json.dumps(wanted)]
        aws.output(["s3api", "put-bucket-notification-configuration", "--bucket", "photos", *configuration])
        mc.output(["event", "add", "ours/photos", arn, "--event", "put", "--suffix", ".jpg"])
        assert mc.output(["event", "ls", "ours/photos"]).count(arn) == 2
        shown = json.loads(aws.output(["s3api", "get-bucket-notification-configuration", "--bucket", "photos"]))
        assert shown["QueueConfigurations"][0] == wanted["QueueConfigurations"][0]
        (tmp_path / "cat.jpg").write_bytes(b"x" * 100)
        mc.output(["cp", str(tmp_path / "cat.jpg"), "ours/photos/"])
        mc.output(["rm", "ours/photos/cat.jpg"])
        expected = {("ObjectCreated:Put", "cat.jpg"), ("ObjectRemoved:Delete", "cat.jpg")}
        until(lambda: set(summary(hook.records)) == expected, "both events arrive", PATIENCE_S)
        assert hook.records[0]["s3"]["object"]["size"] == 100
        shared = mc.output(["share", "upload", "--json", "ours/photos/form.jpg"])
        fields = dict(re.findall(r"-F (\S+?)=(\S+)", json.loads(shared)["share"]))
        form = [
            word for name, value in fields.items() if name != "file" for word in ("--form-string", f"{name}={value}")
        ]
        curl = Command(programs({"curl": "curl"})["curl"], {"NO_PROXY": "*"})
        curl.output(["--fail", *form, "-F", f"file=@{tmp_path / 'cat.jpg'}", f"{site.cluster.endpoint}/photos"])
        until(lambda: ("ObjectCreated:Post", "form.jpg") in summary(hook.records), "the form's event", PATIENCE_S)
        assert hook.records[-1]["s3"]["object"]["size"] == 100
        mc.output(["event", "rm", "ours/photos", "--force"])
        assert site.rules("show", "photos")[1] == "the bucket photos has no notification rules\n"
