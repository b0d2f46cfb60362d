"""A rule exports only what its author may read. Users store the rules through S3, and the daemon then applies them."""

import json
from dataclasses import replace

import pytest

from objstore.client.copying.version import ObjectVersion, Stamped
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.environ import AUTHORIZE
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.authz.s3_acl import Grants, stored_grants
from objstore.proxy.bucket_replication.portable_acl import portable_acl
from objstore.proxy.object_layer.replicas.attributes import merged
from objstore.proxy.s3.minio_admin import replication as admin_routes
from objstore.proxy.s3.operations import replication as operations
from tests.integration.proxy.s3.test_replication_rules import VERSIONING, set_remote_target
from tests.support import copier
from tests.support.both_apis import USERS, Site
from tests.support.cluster import until
from tests.support.iam import OWNER, Iam, allow, deny, new_name, policy, trusting
from tests.support.minio_admin import Admin

ACCOUNT, MEMBER = "AUTH_main", "main:member"
STORES_RULES = allow("s3:PutReplicationConfiguration")
READS = allow("s3:Get*")
IF_SECRET = {"Condition": {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}}


def new_bucket(site):
    """Site.bucket() would choose the names that CopierWorld uses in another account."""
    name = new_name("exported")
    assert site.s3(OWNER, "PUT", f"/{name}").status == 200
    return name


class Exports:
    """A bucket of main:owner, and a daemon that knows the users of `site`."""

    def __init__(self, nodes, site, monkeypatch):
        self.nodes, self.site, self.iam, self.bucket = nodes, site, Iam(site), new_bucket(site)
        self.world = world = copier.CopierWorld(nodes)
        world.name, world.defined = self.bucket, replace(world.defined, accounts=(ACCOUNT,))
        world.define(world.defined)
        monkeypatch.setattr(copier, "ACCOUNT", ACCOUNT)
        self.set_users(USERS)

    def set_users(self, users):
        """Gives the daemon's node these users, or no auth filter for None."""
        services = users and InternalClient(Site(self.nodes.proxy(), users).app, "test").services()
        assert not services or AUTHORIZE in services
        self.world.daemon.context.auth = services and (lambda: services)

    def arn(self, key="*"):
        return f"arn:aws:s3:::{self.bucket}/{key}"

    def rule(self, prefix="", status="Enabled", to="copies", target=""):
        destination = f"arn:minio:replication::{target or self.world.defined.name}:{to}"
        return (
            f"<Rule><ID>of-{prefix}</ID><Prefix>{prefix}</Prefix><Status>{status}</Status>"
            f"<Destination><Bucket>{destination}</Bucket></Destination></Rule>"
        )

    def store(self, who, *rules):
        body = f"<ReplicationConfiguration>{''.join(rules or [self.rule()])}</ReplicationConfiguration>"
        return self.site.s3(who, "PUT", f"/{self.bucket}?replication", body.encode()).status

    def set(self, name, text):
        assert self.site.s3(OWNER, "PUT", f"/{self.bucket}?{name}", text.encode()).status < 300

    def set_policy(self, *statements, principal="*"):
        self.set("policy", policy(*({**each, "Principal": principal} for each in statements)))

    def copy(self, *keys, **headers):
        """Writes objects, and returns the keys that the destination then receives."""
        for key in keys:
            assert self.site.s3(OWNER, "PUT", f"/{self.bucket}/{key}", b"x", **headers).status == 200
        return [key for key, _ in self.world.copy(after_s=5)]

    def failures(self):
        return {each.key: each.reason for each in self.world.status().failures}


@pytest.fixture(scope="module")
def site(own_nodes):
    return Site(own_nodes.proxy())


@pytest.fixture
def exports(own_nodes, site, monkeypatch):
    for module in (operations, admin_routes):
        monkeypatch.setattr(module, "check_destination", lambda *_: None)
    monkeypatch.setattr(admin_routes, "recognized", lambda target: target)
    return Exports(own_nodes, site, monkeypatch)


@pytest.mark.long
def test_a_rule_needs_permission_to_read_its_prefix(exports):
    _, blind = exports.iam.user(STORES_RULES)
    _, partial = exports.iam.user(STORES_RULES, allow("s3:GetObject", exports.arn("public/*")))
    assert [exports.store(blind), exports.store(partial), exports.store(partial, exports.rule("public/"))] == [
        403,
        403,
        200,
    ]
    assert exports.copy("public/a", "private") == ["public/a"]
    assert exports.copy("public/tagged", x_amz_tagging="k=v") == []
    exports.set("versioning", VERSIONING.format("Enabled"))
    assert exports.copy("public/b") == []
    assert "s3:GetObjectVersion" in exports.failures()["public/b"]


@pytest.mark.long
def test_the_route_of_the_console_needs_the_same_permission(exports):
    exports.set_policy(deny("s3:GetObject", exports.arn()))
    body = f"<ReplicationConfiguration>{exports.rule()}</ReplicationConfiguration>".encode()
    refused = exports.site.swift(OWNER, "POST", f"/{exports.bucket}", body, "s3=replication&method=PUT")
    assert refused.status == 403 and b"only what its author may read" in refused.body


@pytest.mark.long
@pytest.mark.parametrize("kind", ["identity policy", "bucket policy"])
def test_denies_on_prefixes_and_tags_hold_objects_back_and_the_status_says_so(exports, kind):
    denies = deny("s3:GetObject", exports.arn("secret/*")), deny("s3:GetObject", exports.arn(), **IF_SECRET)
    who = exports.iam.user(STORES_RULES, READS, *denies)[1] if kind == "identity policy" else OWNER
    if kind == "bucket policy":
        exports.set_policy(*denies)
    assert exports.store(who) == 200
    assert exports.copy("open", "secret/a") + exports.copy("tagged", x_amz_tagging="class=secret") == ["open"]
    assert sorted(exports.failures()) == ["secret/a", "tagged"]
    assert exports.site.s3(who, "PUT", f"/{exports.bucket}?replication-reset").status == 200
    assert exports.copy() == []


def test_a_rule_stops_with_its_authors_rights_and_catches_up_when_they_return(exports):
    name, key = exports.iam.user(STORES_RULES, READS)
    assert exports.store(key) == 200
    exports.iam("DeleteAccessKey", UserName=name, AccessKeyId=key.access)
    assert exports.copy("rotated") == ["rotated"]
    exports.iam("DeleteUserPolicy", UserName=name, PolicyName="own")
    assert eventually_refused(exports)
    exports.iam("DeleteUser", UserName=name)
    exports.iam.user(READS, name=name)
    assert exports.copy("namesake") == []
    assert exports.store(OWNER) == 200
    assert "namesake" in exports.copy() + exports.copy() and not exports.failures()


def eventually_refused(exports):
    """The daemon may use a cached directory for a second."""
    numbers = iter(range(10_000))
    return until(lambda: not exports.copy(f"later-{next(numbers)}"), "the daemon refuses", 60, 0.1)


@pytest.mark.long
@pytest.mark.parametrize("line", [None, "secret"], ids=["removed", "demoted"])
def test_a_rule_stops_when_the_auth_filter_no_longer_admits_its_author(exports, line):
    assert exports.store(OWNER) == 200
    assert exports.copy("before") == ["before"]
    exports.set_users({"user_main_member": "secret"} | ({"user_main_owner": line} if line else {}))
    assert exports.copy("after") == []
    assert OWNER in exports.failures()["after"]


def test_a_namesake_does_not_revive_a_rule(exports):
    assert exports.store(OWNER) == 200
    exports.set_users(USERS | {"generation_user_main_owner": "1"})
    assert exports.copy("after") == []
    assert "has been removed" in exports.failures()["after"]


def test_a_node_without_auth_filters_uses_the_recorded_decision_and_the_present_policy(exports):
    exports.set_users(None)
    assert exports.store(OWNER) == 200
    exports.set_policy(deny("s3:GetObject", exports.arn("secret")))
    assert exports.copy("open", "secret") == ["open"]


@pytest.mark.long
@pytest.mark.parametrize("users", [USERS, None], ids=["with the filter", "without it"])
def test_a_rule_stops_when_its_author_leaves_the_read_list(exports, users):
    exports.set_users(users)
    exports.set_policy(
        allow("s3:PutReplicationConfiguration", f"arn:aws:s3:::{exports.bucket}"),
        principal={"AWS": "arn:aws:iam::main:user/member"},
    )
    exports.site.swift(OWNER, "POST", f"/{exports.bucket}", x_container_read=MEMBER)
    assert (exports.store(MEMBER), exports.copy("before")) == (200, ["before"])
    exports.site.swift(OWNER, "POST", f"/{exports.bucket}", x_container_read="alt:guest")
    assert exports.copy("after") == []


@pytest.mark.long
def test_conditions_see_the_connection_from_which_the_rule_was_stored(exports, monkeypatch):
    monkeypatch.setattr(exports.site, "address", "127.0.0.9")
    elsewhere = {"NotIpAddress": {"aws:SourceIp": "127.0.0.9/32"}}
    exports.set_policy(deny("s3:GetObject", exports.arn(), Condition=elsewhere))
    assert (exports.store(OWNER), exports.copy("a")) == (200, ["a"])


def test_the_policies_of_a_session_and_of_a_service_account_confine_a_rule(exports):
    role = exports.iam.role(trusting({"AWS": "arn:aws:iam::main:root"}), STORES_RULES, READS)
    narrow = STORES_RULES, READS, deny("s3:GetObject", exports.arn("secret/*"))
    session = exports.iam.sts("AssumeRole", RoleArn=role, RoleSessionName="it", Policy=policy(*narrow)).signer
    assert [exports.store(session), exports.store(session, exports.rule("open/"))] == [403, 200]
    assert exports.copy("open/a") == ["open/a"]
    assert exports.store(Admin(exports.site).service_account(*narrow)) == 200
    until(lambda: "b" in exports.copy("b"), "the daemon knows the key", 60, 0.1)
    assert "secret/a" not in exports.copy("secret/a")


def test_a_large_object_is_exported_only_if_its_segments_are_readable(exports):
    other = new_bucket(exports.site)
    exports.site.s3(OWNER, "PUT", f"/{other}/segment", b"secret")
    _, key = exports.iam.user(STORES_RULES, allow("s3:Get*", exports.arn()))
    assert exports.store(key) == 200
    manifest = json.dumps([{"path": f"/{other}/segment"}]).encode()
    assert (
        exports.site.swift(OWNER, "PUT", f"/{exports.bucket}/large", manifest, "multipart-manifest=put").status == 201
    )
    assert exports.copy() == [] and "segments" in exports.failures()["large"]


def test_another_user_can_keep_or_disable_a_rule_but_neither_widen_nor_redirect_it(exports):
    rule, (_, editor) = exports.rule, exports.iam.user(STORES_RULES, allow("s3:Get*", exports.arn("own/*")))
    assert exports.store(OWNER, rule("theirs/a")) == 200
    assert exports.store(editor, rule("theirs/a"), rule("own/")) == 200
    assert exports.copy("theirs/a", "own/a") == ["own/a", "theirs/a"]
    assert [exports.store(editor, each) for each in (rule("theirs/"), rule("theirs/a", to="mine"))] == [403, 403]
    assert exports.site.s3(editor, "PUT", f"/{exports.bucket}?replication-reset").status == 403
    assert [exports.store(editor, rule("theirs/a", each)) for each in ("Disabled", "Enabled")] == [200, 403]


@pytest.mark.long
def test_only_a_reader_can_give_the_target_of_a_rule_another_access_key(exports):
    exports.world.define(replace(exports.world.defined, endpoint="http://127.0.0.1:1"))
    admin = Admin(exports.site)
    arn = json.loads(set_remote_target(admin, exports.bucket, "127.0.0.1:1", "copies").body)
    assert exports.store(OWNER, exports.rule(target=arn.split(":")[4])) == 200
    editor = Admin(exports.site, admin.user(admin.policy(allow("admin:SetBucketTarget"))))
    other = {"credentials": {"accessKey": "other", "secretKey": "secret"}}
    changes = [(editor, {"bandwidthlimit": 1000}), (editor, other), (admin, other)]
    statuses = [set_remote_target(who, exports.bucket, "127.0.0.1:1", "copies", **more).status for who, more in changes]
    assert statuses == [200, 403, 200]


@pytest.mark.long
def test_a_rule_without_an_author_keeps_copying_everything(exports):
    exports.world.replicate(exports.world.rule())
    exports.set_policy(deny("s3:GetObject", exports.arn()))
    assert exports.copy("a") == ["a"]


def test_container_sync_needs_permission_to_read_every_object(exports):
    def set_target(value):
        return exports.site.swift(OWNER, "POST", f"/{exports.bucket}", x_container_sync_to=value).status

    assert set_target("http://127.0.0.1:1/v1/account/container") == 204
    exports.set_policy(deny("s3:GetObject", exports.arn(), **IF_SECRET))
    assert [set_target("http://127.0.0.1:1/v1/account/other"), set_target("")] == [403, 204]


@pytest.mark.long
def test_an_exported_acl_names_no_user_and_does_not_replace_its_original(exports):
    assert exports.store(OWNER) == 200
    everyone = "uri=http://acs.amazonaws.com/groups/global/AllUsers"
    exports.copy("named", x_amz_grant_read="id=alt:guest")
    exports.copy("mixed", x_amz_grant_read=everyone, x_amz_grant_full_control="id=alt:guest")
    named, mixed = (exports.world.target.held[key, "null"].acl.value for key in ("named", "mixed"))
    assert (named, stored_grants(mixed).owner, stored_grants(mixed).grantees) == ("", "", {"AllUsers"})
    acl = Stamped(Grants.canned("public-read", "0", "0").dump(), Timestamp(2))
    original = ObjectVersion("k", "null", Timestamp(1), acl=acl)
    assert merged(original, replace(original, acl=portable_acl(acl)), bool).acl == acl
