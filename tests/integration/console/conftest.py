"""The directory of a stopped cluster and its console, called with tokens from its proxy."""

import json

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.console.app import app_factory
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.loader import load_filters
from tests.support.cluster import objstore
from tests.support.wsgi import call


@pytest.fixture
def directory(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)
    assert code == 0, error
    return ClusterDirectory(tmp_path / "c")


@pytest.fixture
def ask(directory):
    return asking(directory)


def asking(directory):
    """ask("POST", "users", {…}, user=…): (status, what JSON has)."""
    app = app_factory({"swift_dir": str(directory.etc)}, cluster_directory=str(directory.root))
    proxy = load_filters(read_ini(directory.proxy_conf), ["tempauth"], None)

    def asked(method, path, body=None, user="cluster:admin", key=""):
        key = key or objstore("user", "key", directory.root, user)[1].strip()
        headers = {"X-Auth-User": user, "X-Auth-Key": key}
        token = call(proxy, "GET", "/auth/v1.0", headers).headers["x-auth-token"]
        data = b"" if body is None else json.dumps(body).encode()
        answer = call(app, method, f"/api/v1/{path}", {"X-Auth-Token": token}, data)
        return answer.status, json.loads(answer.body)

    return asked
