"""The lists that must know each subresource agree with the operations that are served. See doc/changing.md."""

import pytest

from objstore.core.activity.actions import s3_action, s3_selector
from objstore.migrate.importing.s3 import bucket as importing
from objstore.proxy.authz.policy import actions
from objstore.proxy.s3.actions import action_of
from objstore.proxy.s3.protocol.target import SUBRESOURCES, S3Target
from objstore.proxy.s3.routes import TABLES
from objstore.proxy.s3.swift_subresources import SETTINGS

ROUTES = sorted(route for table in TABLES for route in table if route[2])
TARGETS = {"service": S3Target(), "bucket": S3Target("b"), "object": S3Target("b", "k")}
AUTHORIZED_BY_KEY = {"delete", "objstore-replicas"}
"""These requests have no action of their own, because each key in their body is authorized."""
NOT_SETTINGS = {"replication-reset", "replication-verify", "snapshots", "snapshot-schedule", "objstore-replicas"}
"""These are commands or objstore's own extensions, which the import does not read from a source."""


def test_no_operation_is_in_two_tables():
    routes = [route for table in TABLES for route in table]
    assert sorted(routes) == sorted(set(routes))


def test_each_served_subresource_is_recognized_in_a_query():
    assert {name for _, _, name in ROUTES} - SUBRESOURCES == set(), "add it to proxy/s3/protocol/target.py"


@pytest.mark.parametrize(("method", "level", "name"), [each for each in ROUTES if each[2] not in AUTHORIZED_BY_KEY])
def test_each_operation_has_an_action_that_a_policy_can_name(method, level, name):
    action = action_of(method, TARGETS[level], {name: ""})
    # A missing entry yields the action of the plain request, which would grant the operation to the wrong users.
    if level != "service" and name not in ("uploadId", "uploads"):
        assert action != action_of(method, TARGETS[level], {}), "add it to proxy/s3/actions.py"
    known = actions.OBJECT_ACTIONS | actions.BUCKET_ACTIONS | actions.ACCOUNT_ACTIONS | {actions.DELETE_SNAPSHOT}
    assert action in known, "add it to proxy/s3/actions.py and proxy/authz/policy/actions.py"


def test_records_tell_all_subresources_and_operations_apart():
    assert [name for name in SUBRESOURCES if s3_selector([name]) != name] == [], "add it to core/activity/actions.py"
    names = [s3_action(method, level.title(), name) for table in TABLES for method, level, name in table]
    assert sorted(names) == sorted(set(names)), "name it in core/activity/actions.py"


def test_the_import_copies_or_reports_each_setting_of_a_bucket():
    settings = {name for method, level, name in ROUTES if (method, level) == ("PUT", "bucket")} - NOT_SETTINGS
    copied = {*importing._AFTER_OBJECTS, *importing._AFFECT_ALL_OBJECTS, importing.OWNERSHIP, importing.BLOCK}
    copied |= {"encryption", "versioning"}  # prepare() copies these before the objects.
    assert settings == copied ^ importing._NOT_COPIED.keys(), "add it to migrate/importing/s3/bucket.py"


def test_the_console_is_offered_only_subresources_that_are_served():
    assert SETTINGS - {name for _, _, name in ROUTES} == set(), "remove it from proxy/s3/swift_subresources.py"
