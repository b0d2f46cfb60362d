"""Concurrent uploads through several proxies store exactly what a quota allows."""

import json
from collections import Counter
from functools import cache
from types import SimpleNamespace

import pytest

from objstore.backend.consistency import quota_claims
from objstore.container.reporter import CountReporter
from objstore.core.wire.quota_claim import LIFE_S, RECENT_S, RESERVE
from objstore.http.wsgi.subrequest import BytesInput
from objstore.proxy.middleware.limits import upload_claim
from objstore.proxy.middleware.limits.account_quotas import AccountQuotas
from objstore.proxy.server.quota_claims import claim_quota
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.config.cluster import load_cluster
from tests.integration.proxy.s3.test_segments_of_buckets import Films
from tests.support.both_apis import Site
from tests.support.iam import OWNER
from tests.support.storage_nodes import ProxyClient, StorageNodes

UPLOADS, FITTING = 8, 3
SMALL, LARGE = 1000, 100_000


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(quota_claims, "create", quota_claims.QuotaClaims)  # Each start of a server has its own table.
        with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
            yield nodes


@pytest.fixture(scope="module")
def sites(nodes):
    return [Site(nodes.proxy()) for _ in range(2)]


@pytest.fixture
def films(sites):
    return Films(sites[0])


def stored_count(sites, upload):
    """Calls upload(site, number) concurrently. Every upload must be stored or refused for the quota."""
    replies = bounded_map(UPLOADS, lambda number: upload(sites[number % 2], number), range(UPLOADS))
    outcomes = Counter(each.status < 300 or b"exceeds quota" not in each.body and each.status for each in replies)
    assert outcomes.keys() <= {True, False}, outcomes
    return outcomes[True]


@pytest.mark.parametrize(("suffix", "size"), [("", SMALL), ("_segments", LARGE)])
def test_objects_and_segments(films, sites, suffix, size):
    films.set(x_container_meta_quota_bytes=str(FITTING * size))
    path = f"/{films.name}{suffix}"
    assert (
        stored_count(sites, lambda site, number: site.swift(OWNER, "PUT", f"{path}/{number}", bytes(size))) == FITTING
    )


def test_the_number_of_objects(films, sites):
    films.set(x_container_meta_quota_count=str(FITTING))
    assert stored_count(sites, lambda site, number: site.s3(OWNER, "PUT", f"/{films.name}/{number}")) == FITTING


def test_bodies_of_unknown_length(films, sites):
    def upload(site, number):
        token = {"x-auth-token": site._token(OWNER)}
        return site.put(f"/v1/AUTH_main/{films.name}/{number}", token, chunks=[bytes(SMALL)] * 2)

    films.set(x_container_meta_quota_bytes=str(FITTING * 2 * SMALL))
    assert stored_count(sites, upload) == FITTING


def test_parts(films, sites):
    films.set(x_container_meta_quota_bytes=str(FITTING * LARGE))
    part = f"/{films.name}/o?uploadId={films('POST', '/o?uploads').text('UploadId')}&partNumber="
    assert (
        stored_count(sites, lambda site, number: site.s3(OWNER, "PUT", f"{part}{number + 1}", bytes(LARGE))) == FITTING
    )


def test_restores(films, sites):
    films.set_versioning("Enabled")
    restore = f"version-id={films.put('o', bytes(SMALL))}&restore"
    films.set(x_container_meta_quota_bytes=str((1 + FITTING) * SMALL))
    assert stored_count(sites, lambda site, _: site.swift(OWNER, "PUT", f"/{films.name}/o", query=restore)) == FITTING


def test_replacements_in_a_full_bucket_take_turns(films, sites):
    films.put("o", bytes(SMALL))
    films.set(x_container_meta_quota_bytes=str(SMALL))
    assert stored_count(sites, lambda site, _: site.s3(OWNER, "PUT", f"/{films.name}/o", bytes(SMALL))) == UPLOADS


def test_the_quota_of_an_account(nodes):
    proxies, policies = [nodes.proxy(), nodes.proxy()], load_cluster(nodes.directory).policies
    clients = [ProxyClient(each.app.at_the_edge(AccountQuotas(each.app, policies))) for each in proxies]
    containers = [proxies[0].new_container() for _ in range(3)]
    assert proxies[0].post("/v1/AUTH_a", {"x-account-meta-quota-bytes": str(FITTING * SMALL)}).status == 204
    count = stored_count(
        clients, lambda client, number: client.put(f"{containers[number % 3]}/{number}", body=bytes(SMALL))
    )
    assert count == FITTING


def test_the_other_servers_keep_the_claims_if_one_fails(films, sites, nodes, monkeypatch):
    films.set(x_container_meta_quota_count=str(FITTING + 1))
    films.put("first", b"")
    arbiter = next(node for _, node, method, *_ in reversed(nodes.seen) if method == RESERVE)
    monkeypatch.setattr(nodes, "refuses", lambda kind, node, _: (kind, node) == ("container", arbiter))
    assert stored_count(sites, lambda site, number: site.s3(OWNER, "PUT", f"/{films.name}/{number}")) == FITTING


def restart(nodes, node):
    nodes.cut(node, "container", restart=True)


def test_a_claim_outlasts_the_restart_of_any_server(films, nodes, monkeypatch):
    films.set(x_container_meta_quota_bytes=str(SMALL))
    monkeypatch.setattr(upload_claim, "WAIT_S", 0.0)
    monkeypatch.setattr(upload_claim, "_AFTER_START_S", 0.0)
    proxy = nodes.proxy().app
    for node in range(nodes.node_count):
        claim = claim_quota(proxy._services, {}, "AUTH_main", films.name, SMALL)
        restart(nodes, node)
        reply = films("PUT", "/a", bytes(SMALL))
        assert reply.status == 503 and b"Other uploads" in reply.body
        claim.release(0)
    films.put("a", bytes(SMALL))


@pytest.mark.parametrize("is_restarted", [False, True])
def test_uploads_count_while_the_counts_of_their_account_lack_them(nodes, monkeypatch, is_restarted):
    def filtered():
        app = nodes.proxy().app
        return ProxyClient(app.at_the_edge(AccountQuotas(app, load_cluster(nodes.directory).policies)))

    end, account, client = quota_claims.QuotaClaims.end, f"/v1/AUTH_late{is_restarted}", filtered()
    monkeypatch.setattr(quota_claims.QuotaClaims, "end", lambda self, claim_id, _: end(self, claim_id, 0))
    monkeypatch.setattr(CountReporter, "note", lambda *_: None)
    assert [client.put(f"{account}/{name}").status for name in "ab"] == [201, 201]
    assert nodes.proxy().post(account, {"x-account-meta-quota-bytes": str(FITTING * SMALL)}).status == 204
    assert [client.put(f"{account}/a/{each}", body=bytes(SMALL)).status for each in range(FITTING)] == [201] * FITTING
    if is_restarted:
        for node in range(nodes.node_count):
            restart(nodes, node)
        client = filtered()
    assert client.head(account).headers["x-account-bytes-used"] == "0"
    assert [client.put(f"{account}/b/o", body=b"x").status for _ in range(2)] == [413, 413]
    assert client.delete(f"{account}/a/0").status == 204
    assert client.put(f"{account}/b/o", body=bytes(SMALL)).status == 201


def pass_time(monkeypatch, seconds):
    """Advances the clock by which the servers keep their claims."""
    monotonic = quota_claims.time.monotonic
    monkeypatch.setattr(quota_claims, "time", SimpleNamespace(monotonic=lambda: monotonic() + seconds))


def test_uploads_count_however_long_the_counts_of_their_account_lack_them(tmp_path, monkeypatch):
    monkeypatch.setattr(quota_claims, "create", quota_claims.QuotaClaims)
    monkeypatch.setattr(CountReporter, "note", lambda *_: None)
    with StorageNodes(tmp_path) as nodes:
        proxy = nodes.proxy()
        client = ProxyClient(proxy.app.at_the_edge(AccountQuotas(proxy.app, load_cluster(nodes.directory).policies)))
        container, statuses = proxy.new_container(), []
        assert proxy.post("/v1/AUTH_a", {"x-account-meta-quota-bytes": str(FITTING * SMALL)}).status == 204
        for number in range(FITTING + 1):
            pass_time(monkeypatch, 2 * RECENT_S)
            statuses.append(client.put(f"{container}/{number}", body=bytes(SMALL)).status)
        assert client.head("/v1/AUTH_a").headers["x-account-bytes-used"] == "0"
        assert statuses == [201] * FITTING + [413]


@pytest.mark.parametrize("end", ["a restart", "its time"])
def test_an_upload_whose_claim_is_lost_claims_again(tmp_path, monkeypatch, end):
    class SlowBody(BytesInput):
        def readinto(self, buffer):
            overtake()
            return super().readinto(buffer)

        def read(self, size=-1):
            overtake()
            return super().read(size)

    @cache
    def overtake():
        restart(nodes, 0) if end == "a restart" else pass_time(monkeypatch, LIFE_S)
        films.put("other", bytes(SMALL))

    monkeypatch.setattr(quota_claims, "create", quota_claims.QuotaClaims)
    monkeypatch.setattr(upload_claim, "_UNCONFIRMED_S", 0.0)
    with StorageNodes(tmp_path, nodes=1) as nodes:
        films = Films(site := Site(nodes.proxy()))
        films.set(x_container_meta_quota_bytes=str(SMALL))
        token, body = {"x-auth-token": site._token(OWNER)}, {"wsgi.input": SlowBody(bytes(SMALL))}
        assert site.put(f"/v1/AUTH_main/{films.name}/slow", token, body=bytes(SMALL), environ=body).status == 413
        assert films("HEAD", "/slow").status == 404


def test_a_server_that_has_just_started_admits_no_upload_while_earlier_ones_may_be_stored(tmp_path, monkeypatch):
    monkeypatch.setattr(quota_claims, "create", quota_claims.QuotaClaims)
    monkeypatch.setattr(quota_claims, "time", SimpleNamespace(monotonic=lambda: 1.0))
    monkeypatch.setattr(upload_claim, "WAIT_S", 0.0)
    with StorageNodes(tmp_path, nodes=1) as nodes:
        films = Films(Site(nodes.proxy()))
        films.set(x_container_meta_quota_bytes=str(SMALL))
        assert films("PUT", "/a").status == 503
        pass_time(monkeypatch, LIFE_S)
        films.put("a", b"")


def test_manifests_with_a_heartbeat(films, sites):
    def upload(site, number):
        return site.swift(OWNER, "PUT", f"/{films.name}/{number}", manifest, "multipart-manifest=put&heartbeat=on")

    manifest = json.dumps([{"path": path} for path in films.store("a")]).encode()
    films.set(x_container_meta_quota_count=str(1 + FITTING))
    assert stored_count(sites, upload) == FITTING


def test_an_account_with_room_is_counted_only_once_after_a_start(nodes):
    proxy, account = nodes.proxy(), "/v1/AUTH_roomy"
    client = ProxyClient(proxy.app.at_the_edge(AccountQuotas(proxy.app, load_cluster(nodes.directory).policies)))
    assert client.put(f"{account}/a").status == 201
    assert proxy.post(account, {"x-account-meta-quota-bytes": str(LARGE)}).status == 204
    assert client.put(f"{account}/a/0", body=bytes(SMALL)).status == 201
    before = len(nodes.asked("account", "GET"))
    assert client.put(f"{account}/a/1", body=bytes(SMALL)).status == 201
    assert len(nodes.asked("account", "GET")) == before


@pytest.mark.parametrize("size", [SMALL, LARGE])
def test_a_claim_that_is_never_released_causes_no_413(films, sites, monkeypatch, size):
    films.set(x_container_meta_quota_bytes=str(2 * size))
    with monkeypatch.context() as patch:
        patch.setattr(upload_claim.UploadClaim, "release", lambda *_: None)
        films.put("a", bytes(size))
    monkeypatch.setattr(upload_claim, "WAIT_S", 0.0)
    reply = films("PUT", "/b", bytes(size))
    assert reply.status == 503 and b"Other uploads" in reply.body and films("HEAD", "/b").status == 404


def test_a_bucket_without_a_quota_claims_nothing(films, nodes):
    before = len(nodes.asked("container", RESERVE))
    films.store("a")
    assert len(nodes.asked("container", RESERVE)) == before
