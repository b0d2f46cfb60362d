"""With one filter removed from the default pipeline, its requests are refused instead of being treated as plain
ones."""

import dataclasses

import pytest

from objstore.admin.node.assembly import build, complete_pipeline
from objstore.cluster.local.identity import identity_of
from objstore.http.client.peer_identity import calling_as
from objstore.http.client.pool import ConnectionPool
from objstore.proxy.middleware.pipeline import MANDATORY, canonical
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.inifile import IniEntry, read_ini
from objstore.runtime.config.report import pipeline
from tests.support.cluster import Cluster
from tests.support.pipeline import send
from tests.support.wsgi import MemoryBody

FORM = {"Content-Type": "multipart/form-data; boundary=b"}
# What each filter that may be missing understands: (method, path below the account, query, headers).
OPTIONAL = {
    "bulk": [("PUT", "/c", "extract-archive=tar", {}), ("POST", "", "bulk-delete", {})],
    "tempurl": [("GET", "/c/o", "temp_url_sig=00&temp_url_expires=5", {})],
    "formpost": [("POST", "/c/", "", FORM)],
    "container_quotas": [("POST", "/c", "", {"X-Container-Meta-Quota-Bytes": "5"})],
    "account_quotas": [("POST", "", "", {"X-Account-Quota-Bytes": "5"})],
    "staticweb": [("POST", "/c", "", {"X-Container-Meta-Web-Index": "i"}), ("GET", "/c/", "", {"X-Web-Mode": "t"})],
    "container_sync": [("POST", "/c", "", {"X-Container-Sync-To": "//r/c/a/c"})],
    "etag_quoter": [("POST", "/c", "", {"X-Container-Rfc-Compliant-Etags": "true"})],
}
NO_MEANING = frozenset({"healthcheck", "proxy_logging", "memcache", "ratelimit", "tempauth"})
"""Filters of the default pipeline that interpret only what every request contains."""

OF_S3 = frozenset({"keymaster", "encryption"})
"""Filters that only an S3 request can ask for. tests/cluster/test_encryption.py checks a proxy without them."""


@pytest.fixture(scope="module")
def ini(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("assembly") / "cluster", nodes=1, replicas=1) as cluster:
        with calling_as(identity_of(load_cluster(cluster.directory.etc))):
            yield read_ini(cluster.directory.etc / "proxy-server.conf")
        for pool in ConnectionPool._all.live():
            pool.close()


def without(ini, filter_):
    names = [name for name in pipeline(ini) if canonical(name) != filter_]
    sections = {**ini.sections, "pipeline:main": {"pipeline": IniEntry("pipeline", " ".join(names), ini.path, 0)}}
    return dataclasses.replace(ini, sections=sections)


def ask(app, method, path, query, headers):
    return send(app, method, f"/v1/AUTH_a{path}", query=query, headers=headers, **{"wsgi.input": MemoryBody(b"")})


@pytest.mark.sampled
@pytest.mark.parametrize("filter_", OPTIONAL)
def test_what_a_missing_filter_understood_is_refused(ini, filter_):
    app, _ = build(without(ini, filter_), "proxy-server")
    for request in OPTIONAL[filter_]:
        reply = ask(app, *request)
        assert reply.status == 501 and filter_.encode() in reply.body, request
        assert "x-trans-id" in dict(reply.headers)


@pytest.mark.parametrize("filter_", MANDATORY)
def test_a_filter_that_must_be_there_is_put_back(ini, filter_):
    full, notes = complete_pipeline(without(ini, filter_))
    assert filter_ in map(canonical, pipeline(full)) and any(note.startswith(f"{filter_}:") for note in notes)


@pytest.mark.long
def test_every_filter_of_the_default_pipeline_is_in_one_of_the_tables(ini):
    known = {*OPTIONAL, *NO_MEANING, *MANDATORY, *OF_S3}
    assert set(map(canonical, pipeline(ini)[:-1])) <= known
