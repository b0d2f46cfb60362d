"""Users, keys and settings converge on nodes with real agents and files. The register is in memory."""

import base64
import json

import pytest

from objstore.admin.configuration import register, replica
from objstore.admin.configuration.node_files import NodeFiles
from objstore.admin.node import config_follower, config_lease
from objstore.admin.node.config_follower import ConfigFollower
from objstore.admin.node.config_lease import LEASE_S, ConfigLease
from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.removals import retire_removed
from objstore.admin.users.user_file import NewUser, UserError, UserFile
from objstore.cluster.configuration.agreement import config_problems, local_summary
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import read_record
from objstore.cluster.trust.cluster_key import ClusterKey, new_key
from objstore.core.errors import DomainError
from objstore.proxy.server.register import RegisterUnavailable
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents
from tests.support.cluster import objstore
from tests.support.shared_register import SharedRegister

SECRET, OTHER_SECRET = (base64.b64encode(each * 32).decode() for each in (b"a", b"b"))


class Nodes:
    def __init__(self, agents, count):
        self.agents, self.register = agents, SharedRegister()
        self.all = [agents.first(), *(agents.join() for _ in range(count - 1))]
        self.all[0].round()
        self.leases = {node: ConfigLease() for node in self.all}

    def poll(self, *nodes):
        for node in nodes or self.all * 2:
            self.agents.blocking(ConfigFollower(node.directory, self.leases[node]).poll)

    def run(self, node, command, action, *words):
        return self.agents.blocking(lambda: objstore(command, action, node.directory.root, *words))

    def values(self, name):
        return [NodeFiles(node.directory).credentials().values.get(name) for node in self.all]

    def problems(self):
        summaries = {f"n{number}": local_summary(node.directory) for number, node in enumerate(self.all, 1)}
        return [text for _, text in config_problems(summaries)]


@pytest.fixture
def make(tmp_path, monkeypatch):
    monkeypatch.setattr(NodeFiles, "wait_for_proxy", lambda _: None)
    with Agents(tmp_path) as agents:

        def make(count=2):
            nodes = Nodes(agents, count)
            monkeypatch.setattr(register, "open_register", lambda _: nodes.register)
            return nodes

        yield make


@pytest.fixture
def nodes(make):
    nodes = make()
    nodes.poll()
    return nodes


def users(node):
    return UserFile.open(node.directory.proxy_conf, Fs())


def append(path, text):
    path.write_text(path.read_text() + text + "\n")


def replace(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def test_a_node_that_was_down_loses_a_removed_user_and_gains_keys_and_settings(make):
    nodes = make(3)
    nodes.poll(*nodes.all)
    first, second, third = nodes.all
    assert nodes.run(first, "user", "add", "a:bob", "--key", "k")[0] == 0
    assert nodes.values("tempauth.user_a_bob") == ["k .admin"] * 3
    second.stop()
    code, _, error = nodes.run(first, "user", "remove", "a:bob")
    assert code == 0 and "n2 applies the change before it serves clients again" in error
    assert nodes.run(first, "config", "add-key", "finance")[0] == 0
    code, output, _ = nodes.run(first, "config", "set", "encrypt=all")
    assert code == 0 and "n2: it applies the change before it serves clients again" in output
    nodes.poll(second)
    assert nodes.values("tempauth.user_a_bob") == [None] * 3
    one, other, _ = nodes.values("keymaster.encryption_root_secret_finance")
    assert one == other and len(base64.b64decode(one)) == 32
    assert nodes.run(second, "config", "get", "encrypt")[1] == "all\n"
    assert nodes.problems() == []
    # Two nodes that are cut off together could confirm each other's configuration.
    third.stop()
    code, _, error = nodes.run(first, "user", "remove", "admin:admin")
    assert code == 1 and "n3 did not receive the change" in error and "before it serves" not in error


def test_an_upgrade_keeps_every_user_and_key_and_reports_those_that_contradict(make):
    nodes = make()
    first, second = nodes.all
    for node, name, secret in ((first, "one", SECRET), (second, "two", OTHER_SECRET)):
        users(node).put(NewUser("only", name, "k"))
        users(node).put(NewUser("a", "both", name))
        append(node.etc / "keymaster.conf", f"encryption_root_secret_{name} = {secret}")
        append(node.etc / "keymaster.conf", f"encryption_root_secret_both = {secret}")
    replace(first.directory.proxy_conf, "user_a_both", "access_key_ABC = a:both 0123456789abcdef\nuser_a_both")
    replace(second.directory.proxy_conf, "user_a_both", "access_key_ABC = a:both revoked\nuser_a_both")
    nodes.poll()
    assert nodes.values("tempauth.user_only_one") == nodes.values("tempauth.user_only_two") == ["k", "k"]
    assert nodes.values("keymaster.encryption_root_secret_two") == [OTHER_SECRET] * 2
    assert nodes.values("tempauth.access_key_ABC") == ["a:both revoked"] * 2
    assert nodes.values("tempauth.user_a_both") == ["one", "two"]
    assert nodes.values("keymaster.encryption_root_secret_both") == [SECRET, OTHER_SECRET]
    assert sorted(text.partition(" differs")[0] for text in nodes.problems()) == [
        "node n2: keymaster.encryption_root_secret_both",
        "node n2: tempauth.user_a_both",
    ]
    code, output, _ = nodes.run(first, "config", "diff")
    assert code == 1 and "tempauth.user_a_both  (must be the same" in output
    assert SECRET not in output and ": two" not in output
    assert nodes.run(second, "user", "push", "a:both")[0] == 0
    assert nodes.values("tempauth.user_a_both") == ["two", "two"] and len(nodes.problems()) == 1


@pytest.mark.long
def test_a_node_that_is_upgraded_late_does_not_bring_back_what_was_changed_since(make):
    nodes = make()
    first, second = nodes.all
    for node in nodes.all:
        users(node).put(NewUser("a", "gone", "k"))
        users(node).put(NewUser("a", "bob", "old"))
    second.stop()
    code, _, error = nodes.run(first, "user", "remove", "a:gone")
    assert code == 1 and "n2 did not receive the change" in error
    nodes.run(first, "user", "passwd", "a:bob", "--key", "new")
    nodes.poll(second, first)
    assert nodes.values("tempauth.user_a_gone") == [None, None]
    assert nodes.values("tempauth.user_a_bob") == ["new", "new"]


@pytest.mark.long
def test_concurrent_changes_both_survive(nodes):
    first, second = nodes.all
    nodes.run(first, "user", "add", "a:bob", "--key", "old")
    first.stop()  # Its agent would wait for the lock of the command that is overtaken.
    for mine, theirs in (
        (("config", "set", "encrypt=all"), ("config", "set", "token_life=600")),
        (("user", "passwd", "a:bob", "--key", "new"), ("user", "groups", "a:bob", "--group", "staff")),
    ):
        nodes.register.before_write = lambda words=theirs: objstore(*words[:2], second.directory.root, *words[2:])
        assert nodes.run(first, *mine)[0] == 0
    assert nodes.values("tempauth.user_a_bob") == ["new staff"] * 2
    for node in nodes.all:
        rows = json.loads(nodes.run(node, "config", "get", "--json")[1])["settings"]
        assert {row["name"]: row["value"] for row in rows if row["source"] == "cluster"} == {
            "encryption.encrypt": "all",
            "tempauth.token_life": "600",
        }


def test_of_two_concurrent_additions_of_one_user_the_second_is_refused(nodes):
    first, second = nodes.all
    first.stop()
    nodes.register.before_write = lambda: objstore("user", "add", second.directory.root, "a:bob", "--key", "won")
    code, _, error = nodes.run(first, "user", "add", "a:bob", "--key", "lost")
    assert code == 1 and "already exists" in error
    assert nodes.values("tempauth.user_a_bob") == ["won .admin"] * 2


def test_two_administrators_cannot_remove_each_other_on_different_nodes(nodes):
    first, second = nodes.all
    nodes.run(first, "user", "add", "a:one", "--key", "k", "--group", ".reseller_admin")
    for other in (user for user in users(first).users() if ".reseller_admin" in user.groups and user.account != "a"):
        nodes.run(first, "user", "remove", other.identity)
    nodes.run(first, "user", "add", "a:two", "--key", "k", "--group", ".reseller_admin")
    first.stop()
    own, others = (LocalUsers(node.directory, "test", keeps_administrator=True) for node in nodes.all)
    nodes.register.before_write = lambda: others.remove("a", "one")
    with pytest.raises(UserError, match="last administrator"):
        nodes.agents.blocking(lambda: own.remove("a", "two"))
    nodes.poll()
    assert (nodes.values("tempauth.user_a_one"), nodes.values("tempauth.user_a_two")) == (
        [None] * 2,
        ["k .reseller_admin"] * 2,
    )
    assert nodes.values("tempauth.generation_user_a_two") == [None] * 2


def test_all_nodes_count_a_removal_once(nodes):
    first, second = nodes.all
    for count in (1, 2):
        nodes.run(first, "user", "add", "a:bob", "--key", "k")
        retire_removed(second.directory)
        nodes.run(first, "user", "remove", "a:bob") if count == 1 else users(first).remove("a", "bob")
        nodes.poll()  # The removal by an edit reaches the other node before its own node has noticed it.
        for node in nodes.all:
            retire_removed(node.directory)
        nodes.poll()
        assert nodes.values("tempauth.generation_user_a_bob") == [str(count)] * 2
    assert nodes.problems() == []


def test_edited_users_are_published_but_invalid_lines_and_removed_root_secrets_are_not(nodes):
    first, second = nodes.all
    nodes.run(first, "config", "add-key", "kept")
    (kept, _) = nodes.values("keymaster.encryption_root_secret_kept")
    users(second).put(NewUser("by", "hand", "k"))
    users(second).remove("admin", "admin")
    replace(second.etc / "keymaster.conf", f"_kept = {kept}", "_short = AAAA")
    nodes.poll(second, first)
    assert nodes.values("tempauth.user_by_hand") == ["k", "k"]
    assert nodes.values("tempauth.user_admin_admin") == [None, None]
    assert nodes.values("keymaster.encryption_root_secret_short") == [None, "AAAA"]
    assert nodes.values("keymaster.encryption_root_secret_kept") == [kept, None]
    assert "config add-key" in nodes.problems()[0]
    nodes.run(second, "config", "add-key", "kept")
    assert nodes.values("keymaster.encryption_root_secret_kept") == [kept, kept] and nodes.problems() == []


@pytest.mark.long
def test_an_edited_setting_wins_on_its_node_and_is_reported_until_it_is_set_again(nodes):
    first, second = nodes.all
    assert nodes.run(first, "config", "diff")[:2] == (0, "no differences\n")
    nodes.run(first, "config", "set", "reclaim_age=900000")
    replace(second.directory.server_conf("n2", "account"), "900000", "60")
    nodes.poll()
    nodes.run(first, "config", "set", "token_life=600")
    assert nodes.problems() == ["reclaim_age must be the same everywhere, but is 900000 on n1, n2 and 60 on n2"]
    code, output, _ = nodes.run(first, "config", "diff")
    assert code == 1 and "  n2: 60" in output.splitlines()
    nodes.run(first, "config", "set", "reclaim_age=900000")
    assert nodes.problems() == []


def test_a_setting_that_one_node_cannot_apply_is_reported_and_holds_back_nothing(nodes):
    first, second = nodes.all
    append(first.etc / "keymaster.conf", f"encryption_root_secret_x = {SECRET}")
    replace(second.directory.proxy_conf, " encryption ", " ")
    second.stop()
    for setting in ("encrypt=all", "token_life=600", "active_root_secret_id=x"):
        assert nodes.run(first, "config", "set", setting)[0] == 0
    nodes.leases[second] = ConfigLease()
    nodes.poll(second)
    assert nodes.leases[second].left_s > 0
    (problem,) = nodes.problems()
    assert problem.startswith("node n2: encryption.encrypt is not in effect: no pipeline")
    assert nodes.run(second, "config", "get", "token_life")[1] == "600\n"
    second.start()
    assert nodes.run(first, "config", "set", "encrypt=all")[0] == 1
    assert nodes.run(first, "config", "unset", "encrypt")[0] == 0 and nodes.problems() == []


def test_without_the_register_a_setting_is_refused_and_a_removal_is_published_later(nodes):
    first, second = nodes.all
    nodes.register.is_available = False
    code, _, error = nodes.run(first, "config", "set", "encrypt=all")
    assert code == 1 and "majority" in error
    second.stop()
    assert nodes.run(first, "user", "remove", "admin:admin")[0] == 1
    nodes.register.is_available = True
    nodes.poll(second, first, second)
    assert nodes.values("tempauth.user_admin_admin") == [None, None]
    assert nodes.run(first, "config", "get", "encrypt")[1] == "requested\n"


@pytest.mark.long
def test_without_the_register_edits_reach_the_other_nodes_but_undo_no_removal(make):
    nodes = make(3)
    first, _, third = nodes.all
    nodes.poll(*nodes.all)
    nodes.run(first, "user", "add", "a:bob", "--key", "k")
    third.stop()
    nodes.run(first, "user", "remove", "a:bob")
    third.start()
    nodes.register.is_available = False
    code, _, error = nodes.run(third, "user", "passwd", "a:bob", "--key", "new")
    assert code == 1 and "n1 did not receive the change: it has a later change" in error
    assert nodes.run(third, "user", "remove", "admin:admin")[0] == 0
    assert nodes.values("tempauth.user_admin_admin") == [None] * 3
    nodes.register.is_available = True
    nodes.poll()
    assert nodes.values("tempauth.user_a_bob") == nodes.values("tempauth.user_admin_admin") == [None] * 3
    assert "replaced an edit of this node' tempauth.user_a_bob" in third.directory.log_file("changes", "-").read_text()


@pytest.mark.long
def test_a_new_user_inherits_no_key_from_a_node_that_missed_the_removal_of_the_name(nodes):
    first, second = nodes.all
    nodes.run(first, "user", "add", "a:bob", "--key", "k")
    second.stop()
    nodes.run(first, "user", "remove", "a:bob")
    first.stop()
    nodes.register.is_available = False
    key = json.loads(nodes.run(second, "user", "add-key", "a:bob", "--json")[1])["id"]
    first.start(), second.start()
    nodes.register.is_available = True
    nodes.poll()
    assert nodes.run(first, "user", "add", "a:bob", "--key", "other")[0] == 0
    assert nodes.values(f"tempauth.access_key_{key}") == ["a:bob revoked"] * 2


@pytest.mark.parametrize(
    "edits",
    [
        {"keymaster.encryption_root_secret": None},
        {"tempauth.token_life": "1"},
        {"tempauth.access_key_ABC": "incomplete"},
        {"tempauth.user_a_b": "key\n[filter:other]"},
        {"tempauth.user_a_b = k\nuser_c_d": "key"},
        {"tempauth.user_a_b": 7},
    ],
)
def test_a_node_accepts_only_valid_lines_of_users_and_keys_as_edits(tmp_path, edits):
    with Agents(tmp_path) as agents:
        node = agents.first()
    before = NodeFiles(node.directory).credentials().values
    with pytest.raises(DomainError):
        replica.receive(node.directory, json.dumps({"entries": {}, "nodes": [], "edits": edits}).encode())
    assert NodeFiles(node.directory).credentials().values == before


@pytest.mark.long
def test_a_lost_register_is_restored_from_the_nodes(nodes):
    nodes.run(nodes.all[0], "user", "remove", "admin:admin")
    before, nodes.register.config = nodes.register.config, ClusterConfig()
    nodes.poll()
    assert nodes.register.config == before == read_record(nodes.all[1].directory).config


def test_the_lease_needs_the_register_or_half_of_the_nodes(make, monkeypatch):
    nodes = make(3)
    first, second, third = nodes.all
    nodes.poll(*nodes.all)
    third.stop()
    nodes.run(first, "user", "remove", "admin:admin")
    now_s = config_lease.lease_clock_s() + LEASE_S + 1
    for module in (config_lease, config_follower):
        monkeypatch.setattr(module, "lease_clock_s", lambda: now_s)
    nodes.register.is_available = False
    first.stop(), second.stop()
    with pytest.raises(RegisterUnavailable, match="n1, n2 do not respond"):
        nodes.poll(third)
    assert nodes.leases[third].left_s <= 0
    second.start()
    nodes.poll(third)
    assert nodes.leases[third].left_s > 0 and nodes.values("tempauth.user_admin_admin") == [None] * 3


def test_a_proxy_that_could_not_load_a_removal_gets_no_lease(nodes):
    first, second = nodes.all
    second.stop()
    replace(second.directory.proxy_conf, "user_cluster_admin", "token_life = soon\nuser_cluster_admin")
    nodes.run(first, "user", "remove", "admin:admin")
    nodes.leases[second] = ConfigLease()
    with pytest.raises(ConfigError, match="token_life"):
        nodes.poll(second)
    assert nodes.leases[second].left_s <= 0


def test_a_register_with_another_key_is_replaced_only_with_the_copies_of_half_of_the_nodes(make):
    nodes = make(3)
    first, second, third = nodes.all
    nodes.poll(*nodes.all)
    third.stop()
    nodes.run(first, "user", "remove", "admin:admin")
    latest, nodes.register.has_other_key = nodes.register.config, True
    first.stop(), second.stop()
    with pytest.raises(RegisterUnavailable, match="n1, n2 do not respond"):
        nodes.poll(third)
    assert nodes.register.has_other_key
    second.start()
    nodes.poll(third)
    assert not nodes.register.has_other_key and nodes.register.config == latest


def test_the_hash_secrets_do_not_open_the_register(tmp_path):
    with Agents(tmp_path) as agents:
        node = agents.first()
    stored = register.open_register(node.directory)
    before = stored._keys()
    replace(node.etc / "swift.conf", "swift_hash_path_prefix = ", "swift_hash_path_prefix = other")
    assert stored._keys() == before
    (node.etc / "cluster.key").write_text(ClusterKey(new_key()).text() + "\n")
    assert not set(stored._keys()) & set(before)
