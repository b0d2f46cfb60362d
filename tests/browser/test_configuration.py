"""Changing the cluster's settings in the console."""

import json

import pytest

from tests.support.cluster import Cluster, objstore, until


@pytest.mark.long
def test_settings_are_changed_compared_and_unset_and_secrets_stay_hidden(person, tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True) as cluster:
        root = cluster.directory.root

        def limit():
            return json.loads(cluster.raw_request("GET", "/info")[2])["swift"]["max_meta_count"]

        def opens(name):
            person.types("Search all settings", name)
            until(lambda: person.names()[:1] == [name], "the setting is listed first")
            person.presses(name)

        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Configuration")
        opens("swift-constraints.max_meta_count")
        person.types("Value", "many")
        person.presses("Apply")
        person.sees("expected a whole number")
        person.types("Value", "7")
        person.sees(f"objstore config set --cluster {root} swift-constraints.max_meta_count=7")
        person.presses("Apply")
        person.sees("Version 1, cluster:admin")
        person.sees_no("Change setting")
        assert limit() == 7

        opens("proxy-server.admin_key")
        person.types("Value", "top-secret-value")
        person.presses("Apply")
        person.sees("(secret)")
        person.sees_no("Change setting")
        person.presses("Common settings")
        person.presses("New encryption key")
        person.types("ID", "finance")
        person.presses("Create")
        person.sees("default.\n\nfinance")
        assert "top-secret-value" not in person.page() + cluster.logs()

        remote = {"OBJSTORE_CLUSTER": cluster.console_url, "ST_USER": "cluster:admin"}
        remote["ST_KEY"] = cluster.key("cluster:admin")
        assert objstore("config", "get", "max_meta_count", environ=remote) == (0, "7\n", "")
        code, _, error = objstore("config", "set", "object-auditor.watchers=x", environ=remote)
        assert code == 1 and "could name a file, code or a server" in error

        cluster.configure_cluster("swift-constraints", "max_meta_count", 9)
        person.reloads()
        person.sees("max_meta_count must be the same everywhere, but is 7 in the cluster's configuration; 9 on")
        person.presses("All settings")
        person.presses("Unset swift-constraints.max_meta_count")
        person.presses("Apply")
        person.sees_no("must be the same everywhere")
        assert limit() == 90
        assert [each for each in person.complaints() if "409" not in each] == []


@pytest.mark.long
def test_a_common_setting_is_changed_in_all_servers_and_unset(person, tmp_path):
    with Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True) as cluster:
        root = cluster.directory.root

        def levels():
            return [
                objstore("config", "get", root, f"{role}-server.log_level")[1].lower() for role in ("proxy", "object")
            ]

        before = levels()
        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Configuration")
        person.sees("The region that clients are told for every bucket.\n\nus-east-1")
        person.presses("Change Audit log")
        person.sees(f"objstore config set --cluster {root} objstore.audit_file=VALUE")
        person.presses("Close")
        person.presses("Change Log level")
        person.chooses_option("Value", "warning")
        person.sees(f"objstore config set --cluster {root} log_level=warning")
        person.presses("Apply")
        person.sees_no("Change setting")
        assert levels() == ["warning\n"] * 2 != before
        person.presses("Unset Log level")
        person.presses("Apply")
        person.sees_no("Unset")
        assert levels() == before
        assert person.complaints() == []
