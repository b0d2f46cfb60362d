"""Access keys whose IDs do not name their account: uniqueness, revocation, cost, and their stored form."""

import json
import time

import pytest

from objstore.core.errors import Damaged
from objstore.http.wsgi.met_damage import met_damage
from objstore.proxy.authz.iam.directory import IamAccessKey, IamDirectory, IamIdentity, IamServiceAccount
from objstore.proxy.s3.iam.query import iso_time
from objstore.proxy.server.identities.cache import LEASE_S
from objstore.proxy.server.identities.key_index import CLAIM_S
from objstore.proxy.server.register import RegisterUnavailable
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.s3.signing import Signer
from tests.support.both_apis import USERS, Site
from tests.support.iam import OWNER, OtherNode, allow, new_name
from tests.support.minio_admin import SECRET, Admin

TAKEN = "XMinioInvalidIAMCredentials"


@pytest.fixture(scope="module")
def admin(site):
    return Admin(site)


def index_requests(nodes):
    return sum(path.endswith("/\0index") for kind, _, _, path, _ in nodes.seen if kind == "object")


def add(client, name):
    return client.code("PUT", "add-user", {"secretKey": SECRET}, accessKey=name)


def test_an_id_that_is_in_use_cannot_be_chosen(site, admin, iam):
    user, generated = admin.user("readwrite"), iam.user()[1]
    service = admin.service_account(targetUser=user.access)
    for client in (admin, Admin(site, "alt:owner")):
        for code, key_ids in (
            ("XMinioIAMServiceAccountNotAllowed", (user.access, service.access, "EXPIRING")),
            ("XMinioAdminInvalidAccessKey", (generated.access, OWNER, "OBJ" + "A" * 17)),
        ):
            for key_id in key_ids:
                assert client.code("PUT", "add-service-account", {"accessKey": key_id, "secretKey": SECRET}) == code
        assert add(client, service.access) == add(client, "EXPIRING") == TAKEN
    assert add(Admin(site, "alt:owner"), user.access) == TAKEN
    assert site.s3(user, "GET", "/").status == site.s3(service, "GET", "/").status == 200


def test_of_two_accounts_that_choose_an_id_at_once_one_gets_it(nodes, site):
    clients, name = [Admin(site), Admin(Site(nodes.proxy()), "alt:owner")], new_name()
    assert sorted(bounded_map(2, lambda client: add(client, name), clients)) == ["", TAKEN]


def test_a_key_of_the_configuration_wins_over_an_older_chosen_one(nodes, admin):
    name = new_name().replace("-", "")
    assert add(admin, name) == ""
    later = Site(nodes.proxy(), USERS | {f"access_key_{name}": "main:owner a-secret-of-some-length"})
    assert later.s3(Signer(name, "a-secret-of-some-length"), "GET", "/").status == 200
    assert b"SignatureDoesNotMatch" in later.s3(Signer(name, SECRET), "GET", "/").body


def test_an_id_passes_to_another_account_once_its_key_and_its_claim_have_ended(nodes, site, admin):
    other, (kept, removed) = OtherNode(nodes), (admin.user("readwrite") for _ in "ab")
    assert site.s3(removed, "GET", "/").status == 200
    admin("DELETE", "remove-user", accessKey=removed.access)
    claimant, other.clock.seconds = Admin(other, "alt:owner"), time.time()
    assert add(claimant, removed.access) == TAKEN
    other.clock.advance(CLAIM_S + 1)
    assert (add(claimant, kept.access), add(claimant, removed.access)) == (TAKEN, "")
    assert Admin(other, removed)("GET", "user-info", accessKey=removed.access)["status"] == "enabled"


def test_another_node_finds_a_new_key_and_refuses_a_revoked_one_after_its_lease(nodes, admin):
    other = OtherNode(nodes)
    assert other.s3(Signer("unknown", SECRET), "GET", "/").status == 403
    signer = admin.user("readwrite")
    other.clock.advance(0.06)
    assert other.s3(signer, "GET", "/").status == 200
    admin("DELETE", "remove-user", accessKey=signer.access)
    other.clock.advance(LEASE_S + 0.01)
    assert other.s3(signer, "GET", "/").status == 403


def test_a_service_account_expires_while_it_is_cached(nodes, admin):
    other, until_s = OtherNode(nodes), 9_000_000_000
    signer = admin.service_account(expiration=iso_time(until_s))
    other.clock.advance(until_s - other.clock.now().seconds - 0.1)
    assert other.s3(signer, "GET", "/").status == 200
    other.clock.advance(0.2)
    assert other.s3(signer, "GET", "/").status == 403


@pytest.mark.long
def test_valid_keys_do_not_read_the_index_and_invented_ones_share_a_read(nodes, admin, iam):
    other, chosen, generated = OtherNode(nodes), admin.user("readwrite"), iam.user(allow("s3:*"))[1]
    seen = index_requests(nodes)
    assert [other.s3(who, "GET", "/").status for who in (OWNER, generated)] == [200, 200]
    assert index_requests(nodes) == seen
    assert {other.s3(Signer(f"invented{number}", SECRET), "GET", "/").status for number in range(20)} == {403}
    assert index_requests(nodes) == seen + 1
    other.clock.advance(5)
    assert other.s3(chosen, "GET", "/").status == 200
    assert index_requests(nodes) == seen + 1


def test_known_keys_work_while_the_index_is_unavailable(nodes, admin, monkeypatch):
    other, signer = OtherNode(nodes), admin.user("readwrite")
    assert other.s3(signer, "GET", "/").status == 200

    def fail(*_):
        raise RegisterUnavailable("status 503")

    def statuses():
        other.clock.advance(1)
        return [other.s3(who, "GET", "/").status for who in (signer, OWNER, Signer("unknown", SECRET))]

    with monkeypatch.context() as patch:
        patch.setattr(other.identities._index._registers, "read", fail)
        assert statuses() == [200, 200, 503]
        assert add(Admin(other), new_name()) == "ServiceUnavailable"
    assert statuses() == [200, 200, 403]


def test_every_request_that_needs_a_damaged_directory_names_the_cause(nodes, admin, monkeypatch):
    other, signer = OtherNode(nodes), admin.user("readwrite")

    def fail(*_):
        met_damage.set(Damaged("The object"))
        raise RegisterUnavailable("status 503")

    monkeypatch.setattr(other.identities._store._registers, "read", fail)
    other.clock.advance(1)
    replies = [other.s3(signer, "GET", "/") for _ in range(2)]  # The second one makes no read of its own.
    assert [(each.status, b"IAM register is damaged" in each.body) for each in replies] == [(503, True)] * 2


def test_a_directory_with_the_fields_of_earlier_releases_is_read():
    keys = {name: IamAccessKey("s", 1, service=IamServiceAccount(name, "", "{}", 5)) for name in ("one", "two")}
    user = IamIdentity(name="ann", id="A", created_s=1, keys=keys, is_disabled=True, stands_for="main:owner")
    user.make_standalone()
    directory = IamDirectory("AUTH_main", "main", {"ann": user})
    assert IamDirectory.parse(directory.dump()) == directory
    stored = json.loads(directory.dump())
    entry = stored[1]["users"]["ann"]
    del stored[1]["retired"], entry["is_bound"], entry["generation"]
    released = "name id path created_s description tags inline attached boundary groups keys trust session_s_max secret"
    assert (stored[0], list(entry)) == (1, released.split())
    assert list(entry["keys"].pop("two")) == ["secret", "created_s", "is_active"]
    assert IamDirectory.parse(json.dumps(stored).encode()).users["ann"].keys == {"one": keys["one"]}
