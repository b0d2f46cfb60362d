"""doc/python.md names only what exists and is guarded, and its examples run."""

import configparser
import pkgutil
import re
import sys
import textwrap
import tomllib
from importlib import invalidate_caches

import pytest

from objstore.object.passes.watchers import KEEP, SeenObject, load_watchers
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.loader import load_app
from tests.promises import python_api, python_promises
from tests.support.objects import make_address, ts
from tests.support.storage_nodes import ProxyClient, StorageNodes

TEXT = python_promises.PAGE.read_text()
BLOCKS = [textwrap.dedent(block) for block in re.findall(r"\n\n(    .*\n(?:\n*    .*\n)*)", TEXT)]
STORE, PROJECT, FILTER, FILTER_SECTION, WATCHER, WATCHER_SECTIONS = BLOCKS


def test_every_listed_name_is_a_current_one():
    names = python_promises.documented()
    assert len(names) > 90
    for module, name in names:
        top, _, member = name.partition(".")
        value = pkgutil.resolve_name(f"{module}:{top}")
        assert not member or member in python_api.members(value), f"{module}:{name}"


def test_the_listed_parameters_exist():
    for module, names in re.findall(r"^\| `(objstore[\w.]*)` \|([^|]*)\|", TEXT, re.MULTILINE):
        for name, listed in re.findall(r"`(\w+)(\([^`]*\))`", names):
            current = python_api.parameters(pkgutil.resolve_name(f"{module}:{name}"))
            assert python_promises.accepts(current, listed), f"{module}:{name}{current}"


def test_every_listed_name_is_guarded():
    assert not python_promises.unrecorded(), "run `python -m tests.promises` to record them"


@pytest.mark.cluster
def test_the_example_of_a_store_and_the_client_runs():
    exec(STORE, {})


@pytest.fixture
def plug_in(tmp_path, monkeypatch):
    """Installs the page's package."""
    project, top = tomllib.loads(PROJECT)["project"], tmp_path / "site-packages"
    points = configparser.ConfigParser()
    points.read_dict(project["entry-points"])
    for folder in ("acme", "acme-1.0.dist-info"):
        (top / folder).mkdir(parents=True)
    (top / "acme/suffixes.py").write_text(FILTER)
    (top / "acme/large.py").write_text(WATCHER)
    (top / "acme-1.0.dist-info/METADATA").write_text("Metadata-Version: 2.1\nName: acme\nVersion: 1.0\n")
    with open(top / "acme-1.0.dist-info/entry_points.txt", "w") as file:
        points.write(file)
    monkeypatch.syspath_prepend(top)
    invalidate_caches()
    yield
    for name in [name for name in sys.modules if name.partition(".")[0] == "acme"]:
        del sys.modules[name]


def test_the_example_of_a_filter_runs(plug_in, tmp_path):
    with StorageNodes(tmp_path) as nodes:
        conf = tmp_path / "proxy-server.conf"
        conf.write_text(
            f"[DEFAULT]\nswift_dir = {nodes.directory}\n[pipeline:main]\npipeline = suffixes proxy-server\n"
            f"[app:proxy-server]\nuse = egg:objstore#proxy\naccount_autocreate = yes\n{FILTER_SECTION}"
        )
        proxy = ProxyClient(load_app(read_ini(conf)))
        assert proxy.put("/v1/AUTH_a/plain").status == 201
        assert proxy.put("/v1/AUTH_a/programs", {"x-container-meta-allow-programs": "yes"}).status == 201
        names = ("plain/a.txt", "plain/a.bat", "programs/a.bat")
        assert [proxy.put(f"/v1/AUTH_a/{name}").status for name in names] == [201, 403, 201]


def test_the_example_of_a_watcher_runs(plug_in, caplog):
    ini = configparser.ConfigParser()
    ini.read_string(WATCHER_SECTIONS)
    names = [ini["object-auditor"]["watchers"]]
    (watcher,) = load_watchers(names, lambda name: ini[f"object-auditor:watcher:{name}"], None)
    watcher.start("ALL")
    assert {watcher.see(SeenObject(make_address(), ts(1), size, {}, "")) for size in (1000, 1001)} == {KEEP}
    watcher.end()
    assert caplog.messages == ["large objects: 1"]
