"""The stored directories: concurrent changes, other nodes, failures, and the cost to those who do not use them."""

import pytest

from objstore.proxy.authz.iam.service import IdentitiesUnavailable
from objstore.proxy.server.identities.cache import LEASE_S
from objstore.runtime.concurrency.bounded_map import bounded_map
from tests.s3.signing import Signer
from tests.support.both_apis import Site
from tests.support.iam import Iam, OtherNode, allow, deny, new_name, policy


def directory_requests(nodes, owner="main"):
    return sum(path.endswith(f"/\0{owner}") for kind, _, _, path, _ in nodes.seen if kind == "object")


@pytest.mark.long
def test_another_node_refuses_a_revoked_key_after_its_lease(nodes, iam, bucket):
    other, (name, signer) = OtherNode(nodes), iam.user(allow("s3:*"))
    assert other.s3(signer, "GET", f"/{bucket}/a").status == 200
    reads = directory_requests(nodes)
    assert other.s3(signer, "GET", f"/{bucket}/a").status == 200
    assert directory_requests(nodes) == reads > 0
    iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    other.clock.advance(LEASE_S + 0.01)
    assert LEASE_S < 1 and other.s3(signer, "GET", f"/{bucket}/a").status == 403


@pytest.mark.long
def test_concurrent_changes_through_several_nodes_are_all_kept(nodes, iam):
    clients, path = [iam, Iam(Site(nodes.proxy())), Iam(Site(nodes.proxy()))], f"/{new_name()}/"

    def create(number):
        return clients[number % 3].attempt("CreateUser", UserName=f"{path[1:-1]}-{number // 2}", Path=path).code

    assert sorted(bounded_map(12, create, range(12))) == [""] * 6 + ["EntityAlreadyExists"] * 6
    assert len(iam("ListUsers", PathPrefix=path).all("UserName")) == 6


@pytest.mark.long
def test_invented_keys_cause_no_request_and_revoked_ones_a_bounded_number(nodes, iam):
    other, (name, signer) = OtherNode(nodes), iam.user()
    iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    seen, altered = directory_requests(nodes), signer.access[:5] + "AB"[signer.access[5] == "A"] + signer.access[6:]
    for key_id in (altered, "OBI", "OBI" + "A" * 40, "OBR1", signer.access + "A"):
        assert other.s3(Signer(key_id, "secret"), "GET", "/").status == 403
    assert directory_requests(nodes) == seen
    other.s3(signer, "GET", "/")
    seen = directory_requests(nodes)
    assert [other.s3(signer, "GET", "/").status for _ in range(5)] == [403] * 5
    assert directory_requests(nodes) == seen


def test_an_account_without_iam_never_reads_a_directory(nodes, iam):
    iam.user()
    site = OtherNode(nodes, users={"user_plain_owner": "secret .admin"})
    for method, target in (("PUT", "/plain"), ("PUT", "/plain/a"), ("GET", "/plain/a"), ("GET", "/")):
        assert site.s3("plain:owner", method, target).status == 200
        site.clock.advance(5)
    assert directory_requests(nodes, "plain") == 0


def test_an_unreadable_directory_stops_only_the_users_who_have_policies(nodes, iam, bucket, monkeypatch):
    other, (_, signer) = OtherNode(nodes), iam.user(allow("s3:*"))
    iam("CreateUser", UserName="member")
    iam("PutUserPolicy", UserName="member", PolicyName="own", PolicyDocument=policy(deny("s3:GetObject")))

    def statuses():
        other.clock.advance(LEASE_S + 0.01)
        return [other.s3(who, "GET", f"/{bucket}/a").status for who in (signer, "main:member", "main:owner")]

    def fail(*_):
        raise IdentitiesUnavailable("the servers are down")

    assert statuses() == [200, 403, 200]
    with monkeypatch.context() as patch:
        patch.setattr(other.identities._store, "read", fail)
        assert statuses() == [503, 503, 200]
        assert Iam(other).attempt("ListUsers").code == "ServiceUnavailable"
    assert statuses() == [200, 403, 200]
    iam("DeleteUserPolicy", UserName="member", PolicyName="own")
    iam("DeleteUser", UserName="member")


@pytest.mark.long
@pytest.mark.parametrize("path", ["", "/\0directories", "/\0directories/\0main"])
def test_not_even_a_cluster_administrator_reaches_the_directories(site, iam, path):
    iam.user()
    headers = {"x-auth-token": site._token("main:root"), "x-backend-allow-reserved-names": "true"}
    for method in ("GET", "PUT", "DELETE"):
        assert site.request(method, f"/v1/.iam{path}", headers).status in (400, 403, 412)


@pytest.mark.long
def test_no_secret_is_on_a_drive(nodes, iam):
    name, signer = iam.user(name="a-user-whose-name-is-unmistakable")
    stored = b"".join(path.read_bytes() for path in nodes.device_root(0).glob("*/objects/**/*") if path.is_file())
    assert b"gAAAA" in stored and signer.secret.encode() not in stored and name.encode() not in stored
