"""Commands that administer a running cluster remotely, through its console."""

import json

import pytest

from objstore.cluster.rebalance.coordinator import RingCoordinator
from tests.support.cluster import Cluster, objstore, until
from tests.support.events import Webhook

BOSS = "cluster:admin"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("remote") / "c", nodes=1, replicas=1, has_console=True) as found:
        yield found


@pytest.fixture
def run(cluster):
    """run("user", "list"): (exit code, output, errors), by the console's address."""
    as_boss = {"ST_USER": BOSS, "ST_KEY": cluster.key(BOSS)}

    def on(command, *words, environ=as_boss):
        words = [cluster.console_url if word == "DIR" else word for word in words]
        return objstore(command, *words, environ=environ)

    return on


def log(cluster):
    return cluster.directory.log_file("changes", "-").read_text()


def test_a_user_is_made_changed_and_removed(cluster, run):
    assert run("user", "add", "DIR", "photos:bob", "--key", "one", "--no-groups") == (
        0,
        "",
        "added photos:bob: access only through ACLs and policies\n",
    )
    assert run("user", "groups", "DIR", "photos:bob", "--group", ".admin") == (0, "", "")
    assert "photos:bob  .admin\n" in run("user", "list", "DIR")[1]
    code, output, _ = run("user", "passwd", "DIR", "photos:bob", "--secrets")
    assert (code, output) == (0, f"photos:bob: key {cluster.key('photos:bob')}\n")
    assert run("user", "push", "DIR", "photos:bob") == (0, "", "")
    assert run("user", "remove", "DIR", "photos:bob") == (0, "", "")
    assert (
        run("user", "remove", "DIR", "photos:bob")[0::2]
        == objstore("user", "remove", cluster.directory.root, "photos:bob")[0::2]
    )
    assert f'author="{BOSS}" did="user remove photos:bob"' in log(cluster)


def test_the_list_has_the_iam_users_of_all_accounts_and_explains_the_built_in_users(cluster, run):
    root = cluster.directory.root
    for login, words in (("admin:admin", "app --policy AmazonS3ReadOnlyAccess"), (BOSS, "idle --no-key")):
        assert objstore("iam", "user", "add", *words.split(), "--cluster", root, "--user", login, "--secrets")[0] == 0
    code, output, errors = run("user", "list", "DIR")
    assert (code, output, errors) == objstore("user", "list", root)
    assert "admin:admin  .admin\n" in output
    assert "admin:app  IAM: policies AmazonS3ReadOnlyAccess; access keys OBI" in output
    assert "cluster:idle  IAM: no policy of its own; no access key\n" in output
    assert "  cluster:admin  administers the cluster" in errors and "warning" not in errors
    listed = json.loads(run("user", "list", "DIR", "--json")[1])
    assert [each["user"] for each in listed if each["source"] == "iam"] == ["app", "idle"]


def test_event_targets_are_managed_and_are_listed_with_the_configuration(cluster, run, tmp_path):
    secret, root = "secret-of-the-webhook", cluster.directory.root
    (tmp_path / "token").write_text(secret)
    with Webhook() as hook:
        add = ("add", "DIR", "hook", f"{hook.url}/{secret}", "--secret-file", tmp_path / "token", "--account", "AUTH_a")
        assert run("events", *add) == (0, "arn:objstore:sqs::hook:webhook\n", "")
        assert run("events", *add)[0::2] == objstore("events", add[0], root, *add[2:])[0::2]
        assert run("events", "test", "DIR", "hook")[0] == 0
        assert (hook.requests[0][0], hook.requests[0][1]["authorization"]) == (f"/{secret}", f"Bearer {secret}")
        hook.status = 403
        code, _, error = run("events", "test", "DIR", "hook")
        assert code == 1 and "status 403" in error
    settings = run("config", "get", "DIR")[1]
    assert f"event target hook: {hook.url}; accounts: a;" in settings
    assert settings == objstore("config", "get", root)[1]
    listed = run("events", "list", "DIR", "--json")[1] + run("config", "get", "DIR", "--json")[1]
    assert listed.count('"arn:objstore:sqs::hook:webhook"') == 2 and secret not in listed + error + log(cluster)
    owner = {"ST_USER": "admin:admin", "ST_KEY": cluster.key()}
    assert "only a cluster administrator" in run("events", "remove", "DIR", "hook", environ=owner)[2]
    assert run("events", "remove", "DIR", "hook") == (0, "removed the target hook; discarded events: 0\n", "")
    assert "there is no target hook" in run("events", "remove", "DIR", "hook")[2]
    assert f'author="{BOSS}" did="events remove hook"' in log(cluster)


def test_tokens_get_another_key(run):
    assert "all nodes now issue tokens with a new key" in run("user", "rotate-tokens", "DIR")[1]
    assert run("user", "list", "DIR")[0] == 0


def test_lists_are_the_same_as_by_the_directory(cluster, run):
    for action in ("list", "list-keys"):
        for more in ((), ("--json",)):
            assert run("user", action, "DIR", *more) == objstore("user", action, cluster.directory.root, *more)


def test_an_access_key_is_made_and_revoked(cluster, run):
    code, output, _ = run("user", "add-key", "DIR", "admin:admin", "--expires", "9d", "--json", "--secrets")
    made = json.loads(output)
    assert code == 0
    assert objstore("user", "secret", cluster.directory.root, made["id"])[1].strip() == made["secret"]
    assert run("user", "revoke-key", "DIR", made["id"]) == (0, "", "")
    assert made["id"] not in run("user", "list-keys", "DIR")[1]


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["key", "DIR", "admin:admin"], 1, "shown remotely only when they are created"),
        (["secret", "DIR", "OBJX"], 1, "shown remotely only when they are created"),
        (["add", "DIR", "photos:eve"], 2, "the new secret would not be shown; add --secrets"),
        (["add-key", "DIR", "admin:admin", "--json"], 2, "add --secrets"),
        (["add-key", "DIR", "admin:admin", "--secrets", "--name", "x" * 101], 2, "--name"),
        (["add", "DIR", "admin:admin", "--key", "k"], 1, "already exists"),
        (["remove", "DIR", BOSS], 1, "another administrator"),
    ],
    ids=lambda value: value[0] if isinstance(value, list) else None,
)
def test_what_cannot_be_done_says_why_and_changes_nothing(cluster, run, words, code, text):
    before = cluster.directory.proxy_conf.read_bytes()
    found, output, error = run("user", *words)
    assert (found, output) == (code, "") and text in error and len(error.splitlines()) == 1
    assert cluster.directory.proxy_conf.read_bytes() == before


def test_who_is_not_let_in_gets_one_line(cluster, run):
    cluster.add_user("photos:owner", "k", ".admin")
    as_owner = {"ST_USER": "photos:owner", "ST_KEY": "k"}
    for environ, code, text in (
        (as_owner, 1, "only a cluster administrator"),
        ({**as_owner, "ST_KEY": "wrong"}, 1, "login failed for user photos:owner (status 401)"),
        ({"ST_USER": "photos:owner"}, 2, "set ST_KEY"),
    ):
        found, output, error = run("user", "list", "DIR", environ=environ)
        assert (found, output) == (code, "") and text in error and len(error.splitlines()) == 1


def test_a_proxy_is_no_console(cluster):
    environ = {"ST_USER": BOSS, "ST_KEY": "k"}
    code, _, error = objstore("user", "list", cluster.endpoint, environ=environ)
    assert code == 1 and error.startswith(f"objstore: {cluster.endpoint}: not an objstore console")


@pytest.mark.long
def test_a_drive_is_added_drained_and_removed_by_the_same_plan(cluster, run):
    words = ("DIR", "n1", "d2", "--plan")
    here = [cluster.directory.root if word == "DIR" else word for word in words]
    assert run("drive", "add", *words) == objstore("drive", "add", *here)
    code, output, _ = run("drive", "add", "DIR", "n1", "d2", "--yes")
    assert code == 0 and "n1/d2" in output and "done: the rings are at version 2" in output
    assert (cluster.directory.nodes / "n1" / "d2").is_dir()
    assert run("drive", "drain", "DIR", "n1", "d2", "--weight", 3)[0] == 2
    code, output, _ = run("drive", "remove", "DIR", "n1", "d2", "--yes")
    assert code == 1 and "refused: " in output
    assert run("drive", "drain", "DIR", "n1", "d2", "--yes", "--json")[0] == 0
    assert f'author="{BOSS}" did="drive drain n1 d2"' in log(cluster)


@pytest.mark.sampled
@pytest.mark.parametrize(
    "words",
    [
        ("drive", "drain", "DIR", "n9", "d1", "--yes"),
        ("drive", "drain", "DIR", "n1", "d9", "--yes"),
        ("drive", "add", "DIR", "n1", "d 2", "--yes"),
        ("drive", "add", "DIR", "n1", "d5", "--zone", 7),
        ("drive", "add", "DIR", "n1", "d5"),
        ("node", "remove", "DIR", "n1", "--yes"),
        ("node", "holder", "DIR"),
        ("node", "stop", "DIR", "n9"),
        ("ring", "continue", "DIR"),
        ("status", "DIR", "--requests", "--json"),
    ],
    ids=lambda words: " ".join(map(str, words[:2])) + str(words[-1]),
)
def test_what_is_said_and_the_exit_code_are_those_of_the_directory(cluster, run, words):
    root = str(cluster.directory.root)
    found = run(*words)
    assert found == objstore(*(root if word == "DIR" else word for word in words))


def test_rings_are_the_same_as_by_the_directory(cluster, run):
    ways = run("ring", "status", "DIR", "--json"), objstore("ring", "status", cluster.directory.root, "--json")
    found = [json.loads(output) for _, output, _ in ways]
    for ring in (ring for status in found for ring in status["rings"]):
        assert ring.pop("wait_s") <= 3600  # It passes while one looks.
    assert found[0] == found[1] and ways[0][0] == ways[1][0]


def test_steps_wait_and_a_node_is_held_down_and_started(cluster, run):
    assert run("ring", "pause", "DIR")[0] == 0
    assert RingCoordinator(cluster.directory.etc).following().is_paused
    assert run("ring", "resume", "DIR")[0] == 0
    assert not RingCoordinator(cluster.directory.etc).following().is_paused
    assert run("node", "stop", "DIR", "n1")[:2] == (0, "n1: stopped\n")
    until(lambda: run("node", "start", "DIR", "n1")[:2] == (0, "n1: starting\n"), "its processes have ended")
    cluster.wait_ready()
    assert [
        line for line in ("ring pause", "ring resume", "node stop n1", "node start n1") if line not in log(cluster)
    ] == []


def test_status_says_how_the_cluster_is(run):
    code, output, _ = run("status", "DIR", "--json")
    found = json.loads(output)
    assert (
        code in (0, 1, 3)
        and found["verdict"]
        and {"proxy-server", "console"} <= {row["role"] for row in found["processes"]}
    )
    assert "Health: " in run("status", "DIR")[1]
    assert "n1" in run("status", "DIR", "--all")[1]


@pytest.mark.parametrize("words", [("ring", "push"), ("ring", "rebuild")], ids=" ".join)
def test_what_is_done_on_a_node_says_so(run, words):
    code, _, error = run(*words, "DIR")
    assert code == 2 and "must be run on a node, with the node's directory" in error


def test_a_new_user_with_rights_has_only_the_access_key_that_is_shown(cluster, run):
    code, output, _ = run("user", "add", "DIR", "admin:reader", "--read", "logs", "--json", "--secrets")
    shown = json.loads(output)
    listed = json.loads(run("user", "list-keys", "DIR", "admin:reader", "--json")[1])
    assert (code, [each["id"] for each in listed]) == (0, [shown["access_key"]])
    assert objstore("user", "secret", cluster.directory.root, shown["access_key"])[1].strip() == shown["secret_key"]
    assert run("user", "remove", "DIR", "admin:reader")[0] == 0
