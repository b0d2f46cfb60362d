"""The common settings of the console's page."""

from objstore.admin.configuration.catalog import field_of
from objstore.console.api.common_settings import TOPICS, topics_for

NAMES = [name for settings in TOPICS.values() for setting in settings for name in setting.names]


def test_a_new_cluster_has_all_twenty_and_the_console_can_change_all_but_a_file_name(ask):
    found = ask("GET", "settings")[1]
    common = [setting for topic in found["topics"] for setting in topic["settings"]]
    assert len(common) == 20
    assert all(map(field_of, NAMES))
    rows = [row for row in found["settings"] if row["name"] in NAMES]
    assert [row["name"] for row in rows if row["fixed"]] == ["objstore.audit_file"]
    assert (
        ask("POST", "settings", {"values": {row["name"]: row["value"] for row in rows if not row["fixed"]}})[0] == 200
    )


def test_settings_and_topics_that_a_node_lacks_are_left_out():
    (topic,) = topics_for({"proxy-server.log_level", "proxy-server.backlog"})
    assert [(each["title"], each["names"]) for each in topic["settings"]] == [("Log level", ["proxy-server.log_level"])]


def test_the_defaults_that_minio_defaults_selects_are_shown_as_the_values(ask):
    def origins():
        (row,) = ask("GET", "settings/s3api.default_cors_origins")[1]["settings"]
        return row["value"], row["default"]

    assert origins() == ("", "")
    ask("POST", "settings", {"values": {"s3api.minio_defaults": "true"}})
    assert origins() == ("*", "*")
    ask("POST", "settings", {"values": {"s3api.default_cors_origins": "https://example.com"}})
    assert origins() == ("https://example.com", "*")
    status, refusal = ask("POST", "settings", {"values": {"s3api.default_cors_origins": "example.com/foo"}})
    assert status == 409 and "without a path" in refusal["error"] and origins()[0] == "https://example.com"
