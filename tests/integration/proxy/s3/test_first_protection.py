"""A large object that a trash or a snapshot could not keep is never acknowledged while its bucket gets one."""

from types import SimpleNamespace

import pytest

from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.proxy.adapter import protection_check, segment_users
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.terms import chained
from objstore.runtime import green
from tests.integration.proxy.s3.test_segments_of_buckets import Films, without_pause  # noqa: F401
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
    "expiring": lambda films: films.ask("PUT", films.own[0], b"ab", x_delete_after="1000"),
}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
        yield nodes


@pytest.fixture
def interruptions():
    """The next PUT of the key `large` or of an expiring segment calls the first of these before it reaches the proxy,
    or just before it is stored."""
    return {}


@pytest.fixture
def films(nodes, interruptions):
    def interrupting(app):
        def interrupted(environ, start_response):
            is_wanted = environ["PATH_INFO"].endswith("/large") or "HTTP_X_DELETE_AFTER" in environ
            if environ["REQUEST_METHOD"] == "PUT" and is_wanted:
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
    assert [write(films).status for write in WRITES.values()] == [409, 409, 409, 403, 403]


@pytest.mark.parametrize("write", ["static", "dynamic"])
def test_a_manifest_that_began_earlier_is_refused(films, interruptions, write):
    interruptions["before its body"] = lambda: PROTECTIONS["trash"](films)
    assert WRITES[write](films).status == 409
    assert films.swift("HEAD", "large").status == 404


def test_an_expiry_that_began_earlier_is_refused(films, interruptions):
    interruptions["before its body"] = lambda: PROTECTIONS["trash"](films)
    assert WRITES["expiring"](films).status == 403
    assert "x-delete-at" not in films.ask("HEAD", films.own[0]).headers


@pytest.mark.parametrize("write", ["static", "expiring"])
def test_the_search_waits_for_a_write_that_has_passed_its_last_check(films, interruptions, monkeypatch, write):
    is_announced, is_written, protections = green.Future(), green.Future(), []
    monkeypatch.setattr(protection_check, "_await_writes", lambda: (is_announced.set(), is_written.wait()))

    def begin_protection():
        protections.append(green.spawn(PROTECTIONS["trash"], films))
        is_announced.wait()

    interruptions["after its last check"] = begin_protection
    WRITES[write](films)
    is_written.set()
    assert protections[0].join().status == 409


@pytest.mark.parametrize("write", ["static", "dynamic", "expiring"])
def test_a_write_that_the_search_may_have_missed_is_not_acknowledged(films, interruptions, write):
    interruptions["after its last check"] = lambda: PROTECTIONS["trash"](films)
    assert WRITES[write](films).status == 503


def test_manifests_that_can_be_kept_are_stored_meanwhile(films, monkeypatch):
    after_the_search(monkeypatch, lambda: films.store("other"))
    assert PROTECTIONS["trash"](films).status == 204


@pytest.mark.parametrize("limit", ["ROWS_MAX", "MANIFESTS_MAX", "EMPTY_MAX"])
def test_a_large_bucket_is_searched_to_its_end(films, monkeypatch, limit):
    monkeypatch.setattr(segment_users, limit, 0)
    assert WRITES["static"](films).status == 201
    assert PROTECTIONS["snapshot"](films).status == 409
    assert films("DELETE", f"/large?versionId={films('HEAD', '/large').headers['x-amz-version-id']}").status == 204
    assert PROTECTIONS["snapshot"](films).status < 300


def test_a_bucket_that_has_never_had_a_manifest_is_not_searched(films, monkeypatch):
    plain, searches = Films(films.site), []
    after_the_search(monkeypatch, lambda: searches.append(1))
    plain.put("key", b"x")
    assert (PROTECTIONS["trash"](plain).status, searches) == (204, [])
    assert (PROTECTIONS["trash"](films).status, searches) == (204, [1])


@pytest.mark.parametrize("write", ["static", "dynamic"])
def test_the_copies_of_legacy_versioning_are_searched(films, write):
    first, archive, last = (Films(films.site) for _ in range(3))
    first.outside = films.outside
    first.set(x_versions_location=archive.name)
    assert WRITES[write](first).status == 201
    first.put("large", b"later")
    assert PROTECTIONS["trash"](archive).status == 409

    last.set(x_versions_location=archive.name)
    assert last.swift("DELETE", "large").status == 204
    last.set(x_remove_versions_location="x")
    assert PROTECTIONS["trash"](last).status == 409


def test_a_protected_bucket_refuses_a_manifest_of_expiring_segments(films):
    assert films.ask("PUT", path := f"{films.segments}/large/0", b"ab", x_delete_after="1000").status == 201
    assert (PROTECTIONS["trash"](films).status, films.join("large", [path]).status) == (204, 409)


def test_a_request_that_ends_does_not_withdraw_the_announcement_of_another(films, monkeypatch):
    statuses = []

    def refused_snapshot():
        if not statuses:
            statuses.append(None)
            statuses[:] = [films("PUT", "?snapshot-schedule&every=3600&keep=2").status, WRITES["static"](films).status]
        else:
            raise StoreUnavailable("The search has failed.")

    after_the_search(monkeypatch, refused_snapshot)
    assert (PROTECTIONS["trash"](films).status, statuses) == (204, [503, 503])


def test_a_refused_protection_leaves_no_restriction(films):
    assert WRITES["static"](films).status == 201
    assert PROTECTIONS["trash"](films).status == 409
    assert WRITES["static"](films).status == 201


def test_a_search_that_outlasts_its_announcement_protects_nothing(films, monkeypatch):
    monkeypatch.setattr(protection_check, "_ANNOUNCED_S", -1)
    assert PROTECTIONS["trash"](films).status == 503
    assert WRITES["static"](films).status == 201


@pytest.mark.parametrize(("row_s", "status"), [(400, 204), (700, 503)])
def test_a_long_search_renews_its_announcement_unless_that_has_expired(films, monkeypatch, row_s, status):
    now_s, rows = [0.0], segment_users._stored

    def slow_rows(*arguments):
        for each in rows(*arguments):
            now_s[0] += row_s
            yield each

    monkeypatch.setattr(segment_users, "_stored", slow_rows)
    monkeypatch.setattr(protection_check, "green", SimpleNamespace(monotonic=lambda: now_s[0], sleep=green.sleep))
    assert PROTECTIONS["trash"](films).status == status
    assert now_s[0] > protection_check._ANNOUNCED_S
