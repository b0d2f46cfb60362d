"""objstore config and the setting stored_format, in a directory that is not running."""

import pytest

from objstore.admin.configuration import format_rules
from objstore.admin.native_buckets import NativeBucket, refuse_native
from objstore.cluster.status.engines import engine_lines
from objstore.config.cluster import load_cluster
from tests.support.cluster import objstore


@pytest.fixture
def confirmed(tmp_path):
    assert objstore("init", tmp_path, "--dev", "--port", 0, "--part-power", 2)[0] == 0
    assert objstore("config", "set", tmp_path, "stored_format=5")[0] == 0
    return tmp_path


def test_a_cluster_that_has_never_had_a_bucket_can_lower_the_format(confirmed):
    assert objstore("config", "set", confirmed, "stored_format=4")[0] == 0
    assert load_cluster(confirmed / "etc").stored_format == 4


def test_a_change_is_taken_back_if_a_bucket_becomes_native_meanwhile(confirmed, monkeypatch):
    found = iter([[], [NativeBucket("AUTH_a", "late")]])
    monkeypatch.setattr(format_rules, "check_none_native", lambda _, change: refuse_native(next(found), change))
    code, _, error = objstore("config", "set", confirmed, "consistency=available")
    assert code == 1 and "AUTH_a/late" in error
    assert load_cluster(confirmed / "etc").is_strong


@pytest.mark.parametrize(
    ("engine", "more", "has_hint"),
    [
        ("packed", {"stored_format": 4}, True),
        ("packed", {"stored_format": 5}, False),
        ("files", {"stored_format": 4}, False),
        ("packed", {}, False),
    ],
)
def test_status_names_the_command_only_where_it_has_an_effect(engine, more, has_hint):
    lines = engine_lines([{"policy": "gold", "engine": engine, "convert_to": "", "drives": [], **more}])
    assert any("objstore config set DIR stored_format=5" in line for line in lines) == has_hint
