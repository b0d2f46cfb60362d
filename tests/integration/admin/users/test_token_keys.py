"""objstore user rotate-tokens: every proxy accepts tokens of a new key before any proxy issues one."""

import base64
import errno

import pytest

from objstore.admin.users import token_keys
from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.user_file import UserError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup.init import InitPlan, initialise
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents
from tests.support.cluster import objstore


@pytest.fixture
def agents(tmp_path):
    with Agents(tmp_path) as agents:
        agents.first(), agents.join("z2")
        yield agents


def keys(node):
    (line,) = [line for line in node.directory.proxy_conf.read_text().splitlines() if line.startswith("fernet_keys")]
    return line.partition(" = ")[2].split(", ")


class Rotation:
    """Of one node. seen: keys of all nodes in the moment in which proxies look at their files."""

    def __init__(self, agents, number=1):
        self.agents, self.node, self.seen = agents, agents.nodes[number - 1], []
        self.before_second_step = lambda: None

    def run(self, **options):
        directory = self.node.directory
        return self.agents.blocking(
            lambda: token_keys.rotate(directory, "", **({"drop_old": False} | options), wait=self._wait)
        )

    def _wait(self, seconds):
        assert seconds > 1
        self.seen = [keys(node) for node in self.agents.nodes]
        self.before_second_step()


@pytest.mark.long
def test_the_new_key_opens_tokens_everywhere_before_it_makes_any(agents):
    (old,) = keys(agents.nodes[0])
    rotation = Rotation(agents, 2)
    assert rotation.run() == []
    first, second = rotation.seen
    assert first == second and first[0] == old and len(first) == 2
    assert [keys(node) for node in agents.nodes] == [[first[1], old]] * 2
    assert len(base64.urlsafe_b64decode(first[1])) == 32
    assert first[1] not in "".join(agents.log.lines)


@pytest.mark.long
def test_the_key_before_the_last_goes_and_with_drop_old_all_go(agents):
    for _ in range(2):
        Rotation(agents).run()
    newest, before = keys(agents.nodes[0])
    assert Rotation(agents).run(drop_old=True) == []
    (only,) = keys(agents.nodes[0])
    assert keys(agents.nodes[1]) == [only] and only not in (newest, before)


def test_a_node_that_is_away_ends_it_while_the_new_key_makes_no_token(agents):
    (old,) = keys(agents.nodes[0])
    agents.nodes[1].stop()
    with pytest.raises(
        UserError,
        match="n2 did not receive the change: .*; tokens are still issued with the old key; run the command again",
    ):
        Rotation(agents).run()
    assert keys(agents.nodes[0])[0] == old and keys(agents.nodes[1]) == [old]
    agents.nodes[1].start()
    assert Rotation(agents).run() == []
    assert keys(agents.nodes[0]) == keys(agents.nodes[1]) and keys(agents.nodes[0])[1:] == [old]


def full(body):
    raise OSError(errno.ENOSPC, "No space left on device")


@pytest.mark.long
def test_a_node_that_cannot_follow_in_the_middle_is_named_and_its_tokens_are_opened(agents):
    (old,) = keys(agents.nodes[0])
    rotation = Rotation(agents)
    rotation.before_second_step = lambda: setattr(agents.nodes[1].agent, "_configure", full)
    missed, then = rotation.run()
    assert "n2 did not receive the change" in missed and "when they are back" in then
    assert keys(agents.nodes[1])[0] == old and old in keys(agents.nodes[0])
    assert set(keys(agents.nodes[0])) == set(keys(agents.nodes[1]))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("line", "reason"),
    [("", "no fernet_keys"), ("fernet_key_1 = x\nfernet_keys = y", "has fernet_key_1")],
    ids=["none", "by id"],
)
def test_keys_that_are_kept_another_way_are_changed_by_hand(agents, line, reason):
    conf = agents.nodes[0].directory.proxy_conf
    old = f"fernet_keys = {keys(agents.nodes[0])[0]}"
    conf.write_text(conf.read_text().replace(old, line))
    before = conf.read_text()
    with pytest.raises(UserError, match=reason):
        Rotation(agents).run()
    assert conf.read_text() == before and len(keys(agents.nodes[1])) == 1


def test_on_one_machine_there_is_nobody_to_tell(tmp_path):
    directory = ClusterDirectory(tmp_path / "c")
    initialise(directory, InitPlan(nodes=1, replicas=1, part_power=2, port=0), Fs())
    code, output, _ = objstore("user", "rotate-tokens", directory.root, "--drop-old")
    assert code == 0 and "must log in again" in output
    assert 'did="user rotate-tokens --drop-old"' in directory.log_file("changes", "-").read_text()
    code, _, error = objstore("user", "add", directory.root, "a:b", "--drop-old")
    assert (code, "--drop-old applies only to user rotate-tokens" in error) == (2, True)


@pytest.mark.long
def test_who_edits_the_file_between_the_steps_loses_nothing(agents):
    rotation = Rotation(agents)
    directory = rotation.node.directory
    # Its line stands before that of the token keys.
    rotation.before_second_step = lambda: LocalUsers(directory, "").add_access_key("admin:admin", None, "")
    before = directory.proxy_conf.read_text().splitlines()
    assert rotation.run() == []
    after = directory.proxy_conf.read_text().splitlines()
    assert len(keys(rotation.node)) == 2 and len(after) == len(before) + 1
    assert [line for line in before if line not in after] == [line for line in before if line.startswith("fernet_keys")]
