"""objstore config on a stopped cluster in one directory."""

import io
import json
import re

import pytest

from objstore.admin.configuration.catalog import SettingRefused, components, why_fixed
from objstore.cluster.configuration.agreement import AGREED, config_problems, local_summary
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup.init import InitPlan, initialise
from objstore.console.api import settings as console_settings
from objstore.console.api.request import AdminRequest
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.disk.fs import Fs
from tests.support.cluster import objstore


@pytest.fixture
def directory(tmp_path):
    directory = ClusterDirectory(tmp_path / "c")
    initialise(directory, InitPlan(nodes=2, replicas=1, part_power=2, port=0), Fs())
    return directory


def config(directory, action, *words):
    return objstore("config", action, directory.root, *words)


def settings_in(directory):
    """Returns the files' lines, except for empty ones and the headers of sections."""
    lines = {path: path.read_text().splitlines() for path in directory.etc.rglob("*.conf")}
    return {path: [line for line in own if line and line[0] != "["] for path, own in lines.items()}


def test_unset_restores_the_lines_that_set_has_displaced(directory):
    before = settings_in(directory)
    values = {"encrypt": "all", "reclaim_age": "90000", "object-replicator.interval": "7", "max_meta_count": "5"}
    assert config(directory, "set", *map("=".join, values.items()), "log_level=debug")[0] == 0
    assert config(directory, "set", "encrypt", "all")[0] == 0
    assert {name: config(directory, "get", name)[1].strip() for name in values} == values
    assert (
        read_ini(directory.server_conf("n2", "container")).own_pairs("container-replicator")["reclaim_age"] == "90000"
    )
    assert "version 2, by " in config(directory, "get")[1]
    assert config(directory, "check")[0] == 0
    assert config(directory, "unset", *values, "log_level")[0] == 0
    assert settings_in(directory) == before


def test_an_existing_key_is_kept_and_a_short_name_selects_the_shared_setting(directory):
    assert "renew your copy" in config(directory, "add-key", "finance")[1]
    before = settings_in(directory)
    assert "existed already" in config(directory, "add-key", "finance")[1] and settings_in(directory) == before
    assert config(directory, "get", "consistency")[1] == "strong\n"


def test_a_value_overrides_the_default_section(directory):
    path = directory.server_conf("n1", "object")
    path.write_text(path.read_text().replace("[DEFAULT]\n", "[DEFAULT]\nreclaim_age = 60\n"))
    assert list(config_problems({"": local_summary(directory)})) == [
        ("", "reclaim_age must be the same everywhere, but is 60 and 604800")
    ]
    assert "  n1: 60" in config(directory, "diff")[1].splitlines()
    config(directory, "set", "reclaim_age=90000")
    assert read_ini(path).pairs("app:object-server")["reclaim_age"] == "90000"
    assert not list(config_problems({"": local_summary(directory)})) and config(directory, "diff")[0] == 0


def test_invalid_changes_are_refused_and_change_nothing(directory):
    before = settings_in(directory)
    for words, message in [
        (["set", "encrypt=sometimes"], "expected one of"),
        (["set", "token_life=600", "reclaim_age=soon"], "reclaim_age: expected a number, 86400 or more"),
        (["set", "reclaim_ag=5"], "did you mean 'reclaim_age'"),
        (["set", "interval=5"], "in full, as one of account-auditor.interval"),
        (["set", "object-server.reclaim_age=5"], "name it reclaim_age"),
        (["set", "proxy-server.bind_port=1"], "belongs to each node"),
        (["set", "cluster_traffic=open"], "objstore traffic"),
        (["set", "ldap_url=ldaps://localhost"], "has the filter ldapauth"),
        (["set", "active_root_secret_id=missing"], "'missing': expected the id of one of"),
        (["set", "s3api.location=a\n[x]"], "expected one line"),
        (["set", "require_group=%(fernet_keys)s"], "without %(name)s"),
        (["set", "tempauth.user_a_b=key"], "no such setting"),
        (["set", "encrypt"], "expected NAME=VALUE"),
        (["unset", "encrypt"], "has no such value"),
        (["unset", "encryption_root_secret"], "add-key"),
        (["add-key", "a b"], "expected an ID"),
    ]:
        code, _, error = config(directory, *words)
        assert code in (1, 2) and message in error, words
    assert settings_in(directory) == before and "no setting" in config(directory, "get")[1]


def test_no_output_or_log_has_a_secret(directory, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO("top-secret-value\n"))
    shown = [config(directory, "set", "admin_key=-"), config(directory, "add-key", "finance")]
    proxy = read_ini(directory.proxy_conf)
    assert proxy.pairs("app:proxy-server")["admin_key"] == "top-secret-value"
    secrets = [
        "top-secret-value",
        proxy.pairs("filter:tempauth")["fernet_keys"],
        *read_ini(directory.etc / "keymaster.conf").pairs("keymaster").values(),
    ]
    directory.proxy_conf.write_text(directory.proxy_conf.read_text().replace("secret-value", "secret-value2"))
    shown += [config(directory, *words) for words in (["get", "--all", "-v"], ["get", "--json"], ["diff"])]
    text = repr(shown) + directory.log_file("changes", "-").read_text()
    assert "proxy-server.admin_key" in shown[-1][1] and not [secret for secret in secrets if secret in text]
    assert json.loads(shown[-2][1])["keys"] == ["finance"]
    assert (directory.etc / "config.json").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("key", AGREED)
def test_the_table_of_agreed_settings_matches_the_settings_classes(key):
    default, readers = AGREED[key]
    assert {components()[name][key].metadata["default"] for name in readers} == {default}
    if len(readers) > 1:
        assert set(readers) == {name for name, keys in components().items() if key in keys}


def test_the_console_cannot_set_what_may_name_a_file_code_or_a_server(directory):
    def change(name, value):
        body = json.dumps({"values": {name: value}}).encode()
        return console_settings.change(AdminRequest(directory, "cluster:admin", None, body=body))

    before = settings_in(directory)
    for name in ("object-auditor.watchers", "healthcheck.disable_path", "openid_ca_file", "container-sync.sync_proxy"):
        with pytest.raises(SettingRefused, match="could name a file, code or a server"):
            change(name, "/etc/passwd")
    assert settings_in(directory) == before
    assert change("s3api.location", "eu")["version"] == 1
    assert config(directory, "set", "healthcheck.disable_path=/run/away")[0] == 0
    changeable = [
        key for name, keys in components().items() for key in keys if not why_fixed(f"{name}.{key}", is_remote=True)
    ]
    assert not [key for key in changeable if re.search("(path|_file|dir|url|module|handlers|_host|certs)$", key)]
