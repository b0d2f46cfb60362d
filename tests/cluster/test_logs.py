"""`objstore logs`, the access log and `objstore doctor --report` in running clusters."""

import base64
import json
import re
import subprocess
from contextlib import contextmanager
from urllib.parse import quote

import pytest

from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from objstore.runtime.config.inifile import read_ini
from tests.cluster.test_audit_log import KEY, command, console, s3
from tests.support.cluster import TODAY, Cluster, objstore, until
from tests.support.events import Webhook
from tests.support.iam import FORM, Result, form
from tests.support.machines import Machines
from tests.support.secrets_scan import exposures, exposures_in_file

pytestmark = [pytest.mark.cluster, pytest.mark.long]
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    found = Cluster(tmp_path_factory.mktemp("logs") / "c", nodes=2, replicas=2, has_console=True)
    found.add_user("ann:user", KEY, ".admin")
    with found:
        yield found


def lines(place, *words, **options):
    code, output, error = objstore("logs", place, "--json", *words, **options)
    assert code == 0, error
    return [json.loads(line) for line in output.splitlines()]


def plant(cluster, name, *messages):
    with open(cluster.directory.log / f"{name}.log", "a") as file:
        file.writelines(f"{message}\n" for message in messages)


@contextmanager
def following(tmp_path, *words):
    """Runs `objstore logs --follow`, and provides the functions that return its output and its errors."""
    output, errors = tmp_path / "logs.out", tmp_path / "logs.err"
    with output.open("w") as stdout, errors.open("w") as stderr:
        process = subprocess.Popen([*TODAY, "logs", *map(str, words), "--follow"], stdout=stdout, stderr=stderr)
    try:
        yield output.read_text, errors.read_text
    finally:
        process.kill()
        process.wait()


def test_a_client_request_is_one_line_and_its_steps_are_at_the_debug_level(tmp_path):
    def put_and_copy(key):
        assert s3(cluster).put(f"/box/{key}", b"data").status == 200
        assert s3(cluster).put(f"/box/copy-of-{key}", headers={"x-amz-copy-source": f"/box/{key}"}).status == 200
        until(lambda: f"PUT /box/copy-of-{key} " in cluster.logs(), "the last request is logged")
        return [each["level"] for each in lines(cluster.directory.root, "--text", key)]

    cluster = Cluster(tmp_path, nodes=1, replicas=1)
    cluster.add_user("ann:user", KEY, ".admin")
    with cluster:
        assert s3(cluster).put("/box").status == s3(cluster).put("/box?versioning", VERSIONING).status == 200
        assert put_and_copy("first-key") == ["info", "info"]
        cluster.configure("DEFAULT", "log_level", "debug")
        cluster.reload()
        levels = put_and_copy("second-key")
        assert levels.count("info") == 2 and "debug" in levels


def test_the_directory_and_the_console_give_the_same_lines(cluster):
    remote = {"ST_USER": "cluster:admin", "ST_KEY": cluster.key("cluster:admin")}
    words = "--text", "serving role=object", "--since", "1h"
    found = lines(cluster.directory.root, *words)
    assert sorted((each["node"], each["process"]) for each in found) == [(f"n{n}", "object-server") for n in (1, 2)]
    assert lines(cluster.console_url, *words, environ=remote) == found
    assert [each["node"] for each in lines(cluster.directory.root, *words, "--node", "n2")] == ["n2"]


def test_only_administrators_may_read_the_logs(cluster):
    assert console(cluster, "ann:user", "POST", "log-queries", {"last": 1}).status == 403
    assert console(cluster, "cluster:admin", "POST", "log-queries", {"last": -1}).status == 400
    assert console(cluster, "cluster:admin", "POST", "log-queries", {"last": 1}).status == 200


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("--node n9", "expected one of n1, n2"),
        ("--process demons", "daemons"),
        ("--until 1h --follow", "cannot be used with"),
        ("--since 1h --until 2h", "later than"),
    ],
)
def test_a_mistake_is_not_taken_for_an_empty_log(cluster, words, reason):
    code, output, error = objstore("logs", cluster.directory.root, *words.split())
    assert (code, output) == (2, "") and reason in error


@pytest.mark.parametrize("options", [(), ("--json",)])
def test_control_characters_do_not_reach_the_terminal(cluster, options):
    plant(cluster, "stderr", "hostile \x1b]0;title\x07\x9b2J\r\x7f\u202e")
    output = objstore("logs", cluster.directory.root, "--text", "hostile", *options)[1]
    assert "x1b]0;title" in output and output.replace("\n", "").isprintable()


def test_all_machines_are_searched_and_followed_and_one_that_is_down_is_named(tmp_path):
    with Machines(tmp_path) as machines:
        first, second = machines.add(), machines.add()
        root, name = first.directory.root, second.name
        for machine in (first, second):
            machine.request("GET", "/followed/before")
        words = "--text", "/followed/"
        until(lambda: [each["node"] for each in lines(root, *words)] == [first.name, name], "both are found")
        assert [each["node"] for each in lines(root, *words, "--node", name)] == [name]
        with following(tmp_path, root, *words) as (output, errors):
            until(lambda: output().count("/followed/before") == 2, "the latest lines are shown")
            log = second.directory.log_file("proxy-server", "-")
            log.rename(f"{log}.1")
            second.request("GET", "/followed/rotated")
            until(lambda: re.search(f"{name}/proxy-server .*/followed/rotated", output()), "a new line is shown")
            second.crash()
            until(lambda: f"the logs of {name} are not included" in errors(), "the dead node is named")
            code, found, error = objstore("logs", root, *words)
            assert (code, found.count("\n")) == (0, 1) and f"the logs of {name} are not included" in error
            assert objstore("logs", root, "--node", name)[0] == 1
            assert len(lines(second.directory.root, *words)) == 3, "a stopped node reads its own logs and the others'"
            plant(second, "stderr", "/followed/while-down")
            second.start()
            until(lambda: "/followed/while-down" in output(), "what the node wrote meanwhile is shown")
            until(lambda: f"the logs of {name} are included again" in errors(), "its return is reported")
            assert output().count("\n") == 4
        frozen = second.freeze(None, "agent")
        code, found, error = objstore("logs", root, *words)
        second.thaw(frozen)
        assert (code, found.count("\n")) == (0, 1) and "no response" in error


def test_a_bug_report_has_no_secret(tmp_path, monkeypatch):
    chosen = {name: f"my {name}/pässword" for name in ("ldap", "memcache", "realm", "malformed", "variable")}
    words = {name: f"word-of-{name}" for name in ("url", "hook", "bearer", "temp", "query", "header", "acme", "amqp")}
    with Machines(tmp_path) as machines, Webhook() as hook:
        first = machines.add(is_started=False)
        first.add_user("ann:user", KEY, ".admin")
        for machine in (first.start(), second := machines.add()):
            for key, value in ("access_log_headers", "true"), ("reveal_sensitive_prefix", 60):
                machine.configure("filter:proxy-logging", key, value)
            machine.reload()
        until(lambda: s3(second).put("/box").status == 200, "the second machine serves")
        (tmp_path / "bearer").write_text(words["bearer"])
        command(first, "events", "add", "hook", f"{hook.url}/{words['hook']}", "--secret-file", tmp_path / "bearer")
        iam = s3(second, service="iam")
        iam.ask("POST", "/", form("CreateUser", UserName="app"), {"content-type": FORM})
        pair = iam.ask("POST", "/", form("CreateAccessKey", UserName="app"), {"content-type": FORM})
        temp_url = signed_query("GET", "/v1/AUTH_admin/c/o", 2_000_000_000, words["temp"], "sha256")
        second.request("PUT", "/c", headers={"X-Container-Meta-Temp-URL-Key": words["temp"]})
        second.raw_request("GET", f"/v1/AUTH_admin/c/o?{temp_url}")
        headers = {"X-Auth-Token": second.token(), "X-Api-Key": words["header"]}
        second.raw_request("GET", f"/v1/AUTH_admin/c/marked?api={words['query']}", headers=headers)
        until(lambda: "/c/marked" in second.logs(), "the requests are logged")
        in_requests = [second.token(), temp_url.partition("sig=")[2].partition("&")[0], words["query"], words["header"]]
        assert all("the logs" in exposures(second, each[:60]) for each in in_requests)

        etc = first.directory.etc
        generated = [
            *re.findall(r"swift_hash_path_\w+ = (\S+)", (etc / "swift.conf").read_text()),
            *re.findall(r"encryption_root_secret\w* = (\S+)", (etc / "keymaster.conf").read_text()),
            *(read_ini(first.directory.proxy_conf).entries("filter:tempauth")["fernet_keys"].value.split(",")),
            *((etc / name).read_text().strip() for name in ("cluster.key", "recovery.key")),
            (etc / "agent.key").read_text().splitlines()[1],
            *(first.key(), first.key("cluster:admin"), first.token(), first.join_token()),
            Result(pair.status, pair.body)["SecretAccessKey"],
        ]
        first.configure("filter:ldapauth", "bind_password", chosen["ldap"])
        first.configure("filter:ldapauth", "ldap_url", f"ldap://ann:{words['url']}@127.0.0.1:9")
        first.configure("filter:cache", "memcache_password", chosen["memcache"])
        first.configure("filter:acme", "licence", words["acme"])
        (etc / "container-sync-realms.conf").write_text(f"[realm]\nkey = {chosen['realm']}\n")
        with open(first.directory.proxy_conf, "a") as file:
            file.write(f"{chosen['malformed']}\n")
        bare = [KEY, *generated, *chosen.values(), *map(quote, chosen.values()), words["url"], words["acme"]]
        placed = [f"{hook.url}/{words['hook']}", f"amqp://a:{words['amqp']}@127.0.0.1", f"Bearer {words['bearer']}"]
        plant(second, "stderr", *(f"planted {each} end" for each in (*bare, *placed)))

        monkeypatch.chdir(tmp_path)
        environ = {"MINIO_ROOT_PASSWORD": chosen["variable"]}
        code, output, _ = objstore("doctor", first.directory.root, "--report", environ=environ)
        (report,) = tmp_path.glob("objstore-report-*.txt")
        assert code == 1 and chosen["malformed"] in output and str(report) in output
        assert exposures_in_file(first, report, *bare, *in_requests, *words.values()) == []
    text = report.read_text()
    assert text.count(f"{second.name}/stderr error planted") == 2 * len([*bare, *placed])
    for part in (
        "/c/marked?api=REDACTED",
        "ldap://REDACTED@127.0.0.1:9",
        "events add hook",
    ):
        assert part in text
    assert report.stat().st_mode & 0o077 == 0 and "Traceback" not in text


def test_the_scan_of_a_report_finds_a_part_of_a_secret_in_any_spelling(cluster, tmp_path):
    secret = base64.b64encode(bytes(range(240, 256)) * 2).decode()
    for text in (secret[5:25], quote(secret, safe=""), json.dumps("my größe")):
        (tmp_path / "report").write_text(text)
        assert exposures_in_file(cluster, tmp_path / "report", secret, "my größe")


def test_a_report_describes_a_running_or_a_stopped_cluster_and_overwrites_nothing(cluster, tmp_path):
    text = objstore("doctor", cluster.directory.root, "--report", "--output", "-")[1]
    for part in (
        "eventlet ",
        'health: "',
        "rings: ",
        '"role": "supervisor"',
        "pipeline = catch_errors",
        "serving role=object",
    ):
        assert part in text
    assert "Traceback" not in text and KEY not in text
    stopped, file = Cluster(tmp_path / "stopped").init(), tmp_path / "report"
    stopped.close()
    words = "doctor", stopped.directory.root, "--report", "--output", file
    assert json.loads(objstore(*words, "--json")[1])["report"] == str(file)
    assert "The cluster is not running." in (before := file.read_text())
    code, _, error = objstore(*words)
    assert code == 1 and "File exists" in error and file.read_text() == before
    assert (
        "swift_hash_path_suffix = REDACTED" in objstore("doctor", "--conf", stopped.directory.etc, *words[2:4], "-")[1]
    )
