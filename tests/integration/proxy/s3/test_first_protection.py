"""A large object that a trash or a snapshot could not keep is never acknowledged while its bucket gets one."""

import pytest

from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.proxy.adapter import protection_check
from objstore.proxy.adapter.terms import chained
from tests.integration.proxy.s3.test_segments_of_buckets import Films
from tests.support.both_apis import Site
from tests.support.storage_nodes import StorageNodes

PROTECTIONS = {
    "trash": lambda films: films.ask("POST", f"/{films.name}", x_versions_trash_days="7"),
    "snapshot": lambda films: films("PUT", "?snapshots&name=s"),
    "schedule": lambda films: films("PUT", "?snapshot-schedule&every=3600&keep=2"),
}
WRITES = {
    "static": lambda films: films.join("large", films.outside),
    "dynamic": lambda films: films.swift("PUT", "large", x_object_manifest=f"{films.name}/parts/"),
    "post": lambda films: films.swift("POST", "empty", x_object_manifest=f"{films.name}/parts/"),
    "expiry": lambda films: films.ask("POST", films.own[0], x_delete_after="1000"),
}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
        yield nodes


@pytest.fixture
def interruptions():
    """The next write of the key `large` calls the first of these before it reaches the proxy, or just before it is
    stored."""
    return {}


@pytest.fixture
def films(nodes, interruptions):
    def interrupting(app):
        def interrupted(environ, start_response):
            if environ["REQUEST_METHOD"] == "PUT" and environ["PATH_INFO"].endswith("/large"):
                interruptions.pop("before its body", lambda: None)()
                last = interruptions.pop("after its last check", lambda: None)
                environ[BEFORE_COMMIT] = chained(environ.get(BEFORE_COMMIT), last)
            return app(environ, start_response)

        return interrupted

    films = Films(Site(nodes.proxy(), inside=interrupting))
    films.outside, films.own = Films(films.site).store("a"), films.store("kept")
    films.put("empty", b"")
    films.set_versioning("Enabled")
    return films


def after_the_search(monkeypatch, action):
    search = protection_check.SegmentUsers.large_objects

    def interrupted(*arguments):
        yield from search(*arguments)
        action()

    monkeypatch.setattr(protection_check.SegmentUsers, "large_objects", interrupted)


@pytest.mark.parametrize("protection", PROTECTIONS)
def test_nothing_escapes_between_the_search_and_the_setting(films, monkeypatch, protection):
    statuses = []
    after_the_search(monkeypatch, lambda: statuses.extend(write(films).status for write in WRITES.values()))
    assert PROTECTIONS[protection](films).status < 300
    assert statuses == [503] * len(WRITES)
    assert [write(films).status for write in WRITES.values()] == [409, 409, 409, 403]


@pytest.mark.parametrize("write", ["static", "dynamic"])
def test_a_manifest_that_began_earlier_is_refused(films, interruptions, write):
    interruptions["before its body"] = lambda: PROTECTIONS["trash"](films)
    assert WRITES[write](films).status == 409
    assert films.swift("HEAD", "large").status == 404


@pytest.mark.parametrize("write", ["static", "dynamic"])
def test_a_manifest_that_the_search_may_have_missed_is_not_acknowledged(films, interruptions, write):
    interruptions["after its last check"] = lambda: PROTECTIONS["trash"](films)
    assert WRITES[write](films).status == 503


def test_manifests_that_can_be_kept_are_stored_meanwhile(films, monkeypatch):
    after_the_search(monkeypatch, lambda: films.store("other"))
    assert PROTECTIONS["trash"](films).status == 204


def test_a_refused_protection_leaves_no_restriction(films):
    assert WRITES["static"](films).status == 201
    assert PROTECTIONS["trash"](films).status == 409
    assert WRITES["static"](films).status == 201


def test_a_search_that_outlasts_its_announcement_protects_nothing(films, monkeypatch):
    monkeypatch.setattr(protection_check, "_ANNOUNCED_S", -1)
    assert PROTECTIONS["trash"](films).status == 503
    assert WRITES["static"](films).status == 201
