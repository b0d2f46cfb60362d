import pytest

from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.setup import ini_templates
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.config.filters import default_pipeline
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.report import check, pipeline


@pytest.fixture(params=["proxy", *STORAGE_KINDS])
def kind(request):
    return request.param


@pytest.fixture
def ini(kind, tmp_path):
    """The file of a server of a new cluster."""
    path = tmp_path / f"{kind}-server.conf"
    if kind == "proxy":
        path.write_text(ini_templates.proxy_conf("::1", 8080, "2", {"user_a_b": "key .admin"}))
    else:
        path.write_text(ini_templates.server_conf(kind, "n1", "::1", 6200, "rsync://[::1]:873"))
    return read_ini(path)


def test_a_new_server_has_the_pipeline_that_the_samples_show(kind, ini):
    assert list(pipeline(ini)) == default_pipeline(kind)
    assert check(ini).problems == ()


@pytest.mark.parametrize(("devices", "percent"), [("", "0.02"), ("/srv/node", None)], ids=["one-machine", "a-node"])
def test_auditors_are_leisurely_only_where_all_nodes_share_a_machine(tmp_path, devices, percent):
    """On a node of its own a limit would leave damage unseen for months."""
    path = tmp_path / "object-server.conf"
    path.write_text(ini_templates.server_conf("object", "n1", "::1", 6200, "rsync://[::1]:873", devices))
    assert read_ini(path).pairs("object-auditor").get("cpu_percent") == percent


def test_a_new_server_has_the_sections_that_its_daemons_ask_for(kind, ini):
    known = installed()
    for name in known.names(DAEMON_GROUP):
        settings = known.settings_class(DAEMON_GROUP, name)
        wanted = {**settings.OF_NEW_CLUSTER, **settings.OF_ONE_MACHINE} if name.startswith(f"{kind}-") else {}
        assert list(ini.entries(name)) == list(wanted)
        if "rsync_module" in wanted:
            assert ini.entries(name)["rsync_module"].value == f"rsync://[::1]:873/{kind}_{{replication_port}}"
