"""`objstore service install` and `objstore config samples`. tests/cluster/test_service.py runs the unit."""

import io
import os
from pathlib import Path

import pytest

from objstore.cli.main import main
from objstore.runtime.config.node_unit import NodeService, ServiceAccount, node_unit

ROOT = Path(__file__).parents[4]


def objstore(*arguments, **environ):
    output = io.StringIO()
    code = main([str(each) for each in arguments], stdout=output, stderr=output, environ=environ)
    return code, output.getvalue()


def cluster_in(path):
    assert objstore("init", path, "--port", 0, "--nodes", 1, "--replicas", 1, "--part-power", 2)[0] == 0
    return path


def unit_lines(directory="/srv/store", ports=(8080,), user="store"):
    command = ["/usr/bin/objstore", "up", directory]
    service = NodeService("objstore", command, Path(directory), [Path("/mnt")], ports, ServiceAccount(user, user))
    return node_unit(service).splitlines()


def test_a_path_stays_one_literal_word():
    lines = unit_lines('/srv/50% "of" $HOME\\')
    assert r'ExecStart=/usr/bin/objstore up "/srv/50%% \"of\" $$HOME\\"' in lines
    assert r'ReadWritePaths="-/srv/50%% \"of\" $HOME\\" -/mnt' in lines


@pytest.mark.parametrize(
    ("user", "port", "expected"),
    [
        ("store", 8080, ["CapabilityBoundingSet="]),
        ("store", 443, ["CapabilityBoundingSet=CAP_NET_BIND_SERVICE", "AmbientCapabilities=CAP_NET_BIND_SERVICE"]),
        ("root", 443, []),
    ],
)
def test_a_user_gets_only_the_capability_that_its_ports_need(user, port, expected):
    assert [line for line in unit_lines(ports=[6200, port], user=user) if "Capabilit" in line] == expected


def test_an_ordinary_user_gets_a_unit_for_the_user_manager(tmp_path, monkeypatch):
    cluster = cluster_in(tmp_path / "cluster")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    code, output = objstore("service", "install", cluster, HOME=str(tmp_path), OBJSTORE_COMMAND="/opt/o/bin/objstore")
    assert code == 0 and "systemctl --user enable --now objstore" in output
    lines = (tmp_path / ".config/systemd/user/objstore.service").read_text().splitlines()
    assert {f"ExecStart=/opt/o/bin/objstore up {cluster}", "WantedBy=default.target"} <= set(lines)
    assert not [line for line in lines if line.startswith(("User=", "Protect"))]


def test_a_unit_is_replaced_only_for_the_same_directory_or_by_force(tmp_path):
    first, second = cluster_in(tmp_path / "first"), cluster_in(tmp_path / "second")
    install = ("service", "install", "--unit-dir", tmp_path)
    assert objstore(*install, first, OBJSTORE_COMMAND="/old/objstore")[0] == 0
    assert objstore(*install, first, OBJSTORE_COMMAND="/new/objstore")[0] == 0
    code, output = objstore(*install, second)
    assert code == 78 and "describes another service" in output
    assert f"ExecStart=/new/objstore up {first}\n" in (tmp_path / "objstore.service").read_text()
    assert objstore(*install, second, "--force")[0] == 0
    assert f" up {second}\n" in (tmp_path / "objstore.service").read_text()


def test_a_directory_without_a_cluster_is_refused(tmp_path):
    code, output = objstore("service", "install", tmp_path, "--unit-dir", tmp_path)
    assert code == 78 and "no cluster here" in output
    assert not list(tmp_path.iterdir())


def test_the_samples_of_a_checkout_are_in_etc():
    assert objstore("config", "samples") == (0, f"{ROOT / 'etc'}\n")
