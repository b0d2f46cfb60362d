"""Commands take their cluster from OBJSTORE_CLUSTER, and warn of variables that nothing reads."""

import pytest

from objstore.cli.known_variables import unknown_variables
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup.init import InitPlan, initialise
from objstore.runtime.disk.fs import Fs
from tests.support.cluster import objstore


@pytest.fixture(scope="module")
def roots(tmp_path_factory):
    found = [tmp_path_factory.mktemp("clusters") / name for name in ("default", "other")]
    for root in found:
        initialise(ClusterDirectory(root), InitPlan(nodes=2, replicas=1, part_power=2, port=0), Fs())
    return found


@pytest.mark.long
@pytest.mark.parametrize(
    "line",
    [
        "status DIR --json",
        "down DIR",
        "user key DIR admin:admin",
        "user --json list DIR",
        "ring status DIR",
        "node stop DIR n1",
        "drive drain --rate 5 DIR n1 d1 --plan",
        "events remove DIR",
        "policy list DIR",
        "metrics DIR",
        "config get DIR encrypt",
        "config check DIR",
    ],
)
def test_the_variable_stands_for_dir_unless_another_is_named(roots, line, monkeypatch):
    default, other = roots
    monkeypatch.chdir(other.parent)
    environ = {"OBJSTORE_CLUSTER": str(default)}

    def run(directory, environ=None):
        return objstore(*line.replace("DIR", str(directory)).split(), environ=environ)

    assert run("", environ) == run(default)
    assert run(other, environ) == run(other.name, environ) == run(other)


def test_a_node_is_not_taken_for_dir_if_the_command_would_lack_an_argument(roots, tmp_path, monkeypatch):
    line, environ = ("drive", "replace", "n1", "absent"), {"OBJSTORE_CLUSTER": str(roots[0])}
    monkeypatch.chdir(tmp_path)
    expected = objstore(*line, environ=environ)
    (tmp_path / "n1").symlink_to(roots[1])
    assert objstore(*line, environ=environ) == expected


def test_a_mistyped_directory_or_an_alternative_option_never_selects_the_default(roots, tmp_path):
    environ = {"OBJSTORE_CLUSTER": str(roots[0])}
    assert "no cluster here" in objstore("user", "remove", tmp_path / "typo", "admin:admin", environ=environ)[2]
    with pytest.raises(SystemExit):
        objstore("down", "typo", environ=environ)
    for words in (
        ("policy", "recommend", "--nodes", "3"),
        ("config", "samples"),
        ("metrics", "--conf", roots[1] / "etc"),
    ):
        assert objstore(*words, environ=environ) == objstore(*words)
    code, _, error = objstore("down", environ={"OBJSTORE_CLUSTER": "https://127.0.0.1:1"})
    assert code == 2 and "must be run on a node" in error


def test_only_variables_that_nothing_reads_get_a_warning(roots):
    known = "SECRET_KEY_FILE PART_POWER TLS_CERT ZONE SOURCE_REGION SERVICE_HOST PEERS_SERVICE_PORT_S3 PORT_80_TCP_ADDR"
    environ = {f"OBJSTORE_{name}": "x" for name in known.split()} | {"OBJSTORE_WEB_PORT": "tcp://10.0.0.1:80"}
    assert list(unknown_variables(environ)) == []
    code, _, error = objstore("user", "list", roots[0], environ={"OBJSTORE_SECRETKEY": "hidden"})
    assert code == 0 and "hidden" not in error
    assert "OBJSTORE_SECRETKEY is unknown and has no effect; did you mean OBJSTORE_SECRET_KEY?" in error
