"""Only the coordinator has the key of the self-signed authority. The agents serve on real sockets."""

import argparse
import json
import shutil

import pytest

from objstore.cli.cluster.options import tls_options
from objstore.client.errors import ChannelError
from objstore.cluster.agent import join
from objstore.cluster.agent.rpc import AgentRefused
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.local.tls_authority import certificates_in, is_issued_by, key_text, keys_in, names_of
from objstore.runtime.disk.fs import Fs
from tests.support.agents import Agents


def tls(node):
    return SelfSignedFiles.in_etc(node.etc)


def start_with(agents, node, *words):
    """Does what `objstore up` does with its HTTPS options."""
    parser = argparse.ArgumentParser()
    tls_options.add_arguments(parser)
    agents.blocking(tls_options.apply, node.directory, parser.parse_args(words))


def follow(agents, node):
    agents.blocking(node.agent.authority.follow)


def holders(agents, key):
    """Returns the numbers of the nodes that have a key in any file."""
    return [
        number
        for number, node in enumerate(agents.nodes, 1)
        if any(key in path.read_bytes() for path in node.directory.root.rglob("*") if path.is_file())
    ]


def key_at(node):
    return key_text(keys_in(tls(node).authority_keys()[0].read_text())[0]).splitlines()[1].encode()


def served_names(node, authority):
    certificate = certificates_in(tls(node).certificate.read_text())[0]
    assert is_issued_by(certificate, certificates_in(authority)[0]) and tls(node).authority.read_text() == authority
    return names_of(certificate)


@pytest.fixture
def agents(tmp_path):
    with Agents(tmp_path) as agents:
        start_with(agents, agents.first(), "--tls-self-signed", "--tls-names", "store.example")
        agents.join()
        yield agents


def test_a_new_node_gets_certificates_and_only_a_handover_brings_it_the_key(agents):
    first, second = agents.nodes
    key, authority = key_at(first), tls(first).authority.read_text()
    assert {"127.0.0.2", "store.example"} <= served_names(second, authority)
    assert holders(agents, key) == [1]
    assert agents.blocking(lambda: second.client().take_over(is_lost=False)).endswith("the builders from n1")
    assert holders(agents, key) == [2]
    start_with(agents, first, "--tls-self-signed", "--tls-names", "other.example")
    assert "other.example" in served_names(first, authority)


@pytest.mark.long
def test_a_copy_of_the_key_is_given_up_once_the_coordinator_responds(agents):
    first, second = agents.nodes
    key, authority = key_at(first), tls(first).authority.read_text()
    shutil.copy(tls(first).authority_key, tls(second).authority_key)
    tls(second).issued.unlink()
    first.stop()
    with pytest.raises(ChannelError):
        follow(agents, second)
    assert holders(agents, key) == [1, 2]
    first.start()
    follow(agents, second)
    assert holders(agents, key) == [1] and served_names(second, authority) and tls(second).issued.exists()


@pytest.mark.long
def test_a_node_starts_without_the_coordinator_and_its_agent_asks_later(agents):
    first, second = agents.nodes
    authority = tls(first).authority.read_text()
    first.stop()
    start_with(agents, second, "--tls-self-signed", "--tls-names", "other.example")
    assert "store.example" in served_names(second, authority)
    first.start()
    follow(agents, second)
    assert "other.example" in served_names(second, authority)

    first.stop()
    shutil.rmtree(tls(second).directory)
    start_with(agents, second, "--tls-self-signed")
    key, own = key_at(second), tls(second).authority.read_text()
    first.start()
    follow(agents, second)
    assert holders(agents, key) == [1]
    start_with(agents, second, "--tls-self-signed", "--tls-names", "third.example")
    assert "third.example" in served_names(second, own)


@pytest.mark.long
def test_the_loss_of_the_coordinator_changes_no_certificate_and_its_return_brings_the_key(agents):
    first, second = agents.nodes
    key, authority = key_at(first), tls(first).authority.read_text()
    first.stop()
    assert "lacks the key of the certificate" in agents.blocking(lambda: second.client().take_over(is_lost=True))
    agents.nodes.reverse()
    said, third = [], ClusterDirectory(agents.root / "c3")
    agents.blocking(join.join, third, agents.plan(3, "z3", host=second.ip), agents.new_token(), Fs(), said.append)
    assert said[-1].endswith(f"clients must also trust {third.etc / 'tls/ca.crt'}")
    assert not SelfSignedFiles.in_etc(third.etc).authority_keys()
    start_with(agents, second)
    follow(agents, second)
    assert "store.example" in served_names(second, authority)
    first.start().round()
    follow(agents, first)
    assert holders(agents, key) == [1]


@pytest.mark.long
def test_the_authority_is_replaced_as_the_manual_says(agents):
    first, second = agents.nodes
    old = tls(first).authority.read_text()
    tls(first).authority_key.unlink()
    for node in first, second:
        tls(node).authority.unlink()
        start_with(agents, node)
    assert (new := tls(first).authority.read_text()) != old
    assert "store.example" in served_names(first, new) & served_names(second, new)


@pytest.mark.long
def test_an_invalid_request_is_refused(agents):
    first, second = agents.nodes
    body = json.dumps({"key": "04", "names": "a b", "authority": "", "may_switch": True}).encode()
    with pytest.raises(AgentRefused, match="expected a public key"):
        agents.blocking(lambda: second.calls.body_of(first.peer, "POST", "/v1/certificates", body, timeout_s=20))
