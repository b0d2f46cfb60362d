"""objstore user add-key, list-keys, revoke-key, secret; and that all nodes of a cluster know the same keys."""

import json

import pytest

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents
from tests.support.cluster import objstore

LDAP = """
[filter:ldapauth]
use = egg:objstore#ldapauth
ldap_url = ldaps://directory.example
user_base = ou=people
group_base = ou=groups
"""


@pytest.fixture
def root(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)
    assert code == 0, error
    return tmp_path / "c"


def keys(root, user="admin:admin"):
    code, output, _ = objstore("user", "list-keys", root, user, "--json")
    assert code == 0
    return json.loads(output)


def secret(root, key_id):
    return objstore("user", "secret", root, key_id)[1].strip()


def add(root, *words):
    code, output, error = objstore("user", "add-key", root, "admin:admin", *words, "--json")
    assert (code, error) == (0, "")
    return json.loads(output)["id"]


def test_a_user_has_a_key_from_the_start_and_as_many_more_as_wanted(root):
    (default,) = keys(root)
    assert default["user"] == "admin:admin" and default["name"] == "default" and default["is_valid"]
    added = [add(root, "--name", "back up"), add(root, "--expires", "90d")]
    assert [each["id"] for each in keys(root)] == [default["id"], *added]
    assert [each["until"] is None for each in keys(root)] == [True, True, False]
    assert len({secret(root, each["id"]) for each in keys(root)}) == 3
    assert keys(root, "admin:eve") == []


def test_secrets_are_told_only_when_asked_for(root):
    _, output, _ = objstore("user", "add-key", root, "admin:admin")
    key_id = keys(root)[-1]["id"]
    assert f"objstore user secret --cluster {root} {key_id}" in output
    listed = output + objstore("user", "list-keys", root)[1] + json.dumps(keys(root))
    assert secret(root, key_id) and secret(root, key_id) not in listed


def test_any_key_can_be_revoked_and_the_others_stay(root):
    default, added, other = keys(root)[0]["id"], add(root), add(root)
    for each in (default, added):
        assert objstore("user", "revoke-key", root, each) == (0, "", "")
        assert objstore("user", "secret", root, each)[0] == 1
    assert [each["id"] for each in keys(root)] == [other]


def test_another_key_of_the_user_brings_another_default_key(root):
    before = keys(root)[0]["id"]
    assert objstore("user", "passwd", root, "admin:admin", "--key", "another")[0] == 0
    assert keys(root)[0]["id"] != before


def test_who_gets_a_name_later_does_not_inherit_the_keys(root):
    objstore("user", "add", root, "photos:bob", "--key", "one")
    objstore("user", "add-key", root, "photos:bob")
    assert len(keys(root, "photos:bob")) == 2
    assert objstore("user", "remove", root, "photos:bob")[0] == 0
    objstore("user", "add", root, "photos:bob", "--key", "two")
    assert [each["name"] for each in keys(root, "photos:bob")] == ["default"]


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["add-key"], 2, "needs ACCOUNT:USER"),
        (["revoke-key"], 2, "needs the ID"),
        (["add-key", "admin:eve"], 1, "no user admin:eve"),
        (["add-key", "admin:admin", "--expires", "yesterday"], 2, "--expires"),
        (["add-key", "admin:admin", "--name", "x" * 101], 2, "--name"),
        (["revoke-key", "OBJNONE"], 1, "no access key OBJNONE"),
    ],
    ids=lambda value: " ".join(value)[:30] if isinstance(value, list) else "",
)
def test_what_cannot_be_done_is_said(root, words, code, text):
    found, _, error = objstore("user", words[0], root, *words[1:])
    assert found == code and text in error


def test_a_user_of_a_directory_gets_a_key_without_a_password(root):
    conf = ClusterDirectory(root).proxy_conf
    conf.write_text(conf.read_text() + LDAP)
    objstore("user", "add-key", root, "physics:marie")
    assert "access_key_" in conf.read_text().partition("[filter:ldapauth]")[2]
    assert keys(root, "physics:marie")[0]["is_valid"]


# On several machines


@pytest.fixture
def agents(tmp_path):
    with Agents(tmp_path) as agents:
        yield agents


def on(agents, node, action, *words):
    return agents.blocking(lambda: objstore("user", action, node.directory.root, *words))


def known(node):
    return {pair.id for pair in AccessKeyFile.open(node.directory, Fs()).pairs() if pair.identity != "cluster:admin"}


@pytest.mark.long
def test_all_nodes_know_the_same_keys(agents):
    first, second = agents.first(), agents.join("z2")
    assert on(agents, second, "add-key", "admin:admin")[0] == 0
    assert known(first) == known(second) and len(known(first)) == 2
    for each in known(first):
        assert on(agents, first, "revoke-key", each)[0] == 0
    assert known(first) == known(second) == set()


def test_a_node_that_missed_a_revocation_cannot_undo_it(agents):
    first, second = agents.first(), agents.join("z2")
    on(agents, first, "add-key", "admin:admin")
    (revoked,) = (pair.id for pair in AccessKeyFile.open(first.directory, Fs()).lines())
    second.stop()
    code, _, error = on(agents, first, "revoke-key", revoked)
    assert code == 1 and f"objstore user push --cluster {first.directory.root} admin:admin" in error
    second.start()
    assert on(agents, second, "push", "admin:admin")[0] == 0
    assert revoked in known(second) and revoked not in known(first)
    assert on(agents, first, "push", "admin:admin")[0] == 0
    assert revoked not in known(second)


def test_keys_of_a_removed_user_end_on_every_node(agents):
    first, second = agents.first(), agents.join("z2")
    on(agents, first, "add", "photos:bob", "--key", "one")
    on(agents, first, "add-key", "photos:bob")
    on(agents, first, "remove", "photos:bob")
    on(agents, second, "add", "photos:bob", "--key", "two")
    assert known(first) == known(second) and len(known(second)) == 2
