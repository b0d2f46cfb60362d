"""`objstore import` copies the identities of a real MinIO, which `mc admin` has created."""

import itertools
import json
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.clients import tools
from tests.clients.machine import MC
from tests.clients.test_first_pages import MINIO
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.iam import allow, deny, policy
from tests.support.importing import KEY, OLD, VERSIONING, Importer, import_cluster, ok, put_setting, s3_client

pytestmark = [pytest.mark.cluster, pytest.mark.long]
S3 = "arn:aws:s3:::"
_ACCOUNTS = 9
_numbers = itertools.count()


def secret_of(name):
    return f"the-secret-of-{name}"


@dataclass
class Store:
    """A store, as its root user administers it with `mc`."""

    address: tuple
    root: str
    home: Path

    def mc(self, command, *arguments):
        """Runs a command, in which @ stands for the alias."""
        config = {"url": "http://{}:{}".format(*self.address), "accessKey": self.root, "secretKey": KEY, "api": "s3v4"}
        self.home.mkdir(exist_ok=True)
        (self.home / "config.json").write_text(json.dumps({"version": "10", "aliases": {"store": config}}))
        words = [tools.from_conda_forge("mc", MC), "-C", self.home, "--json", *command.replace("@", "store").split()]
        done = subprocess.run(
            [*words, *arguments], env={"HOME": str(self.home), "MC_UPDATE": "off"}, capture_output=True
        )
        assert done.returncode == 0, done
        return [json.loads(line) for line in done.stdout.splitlines()]

    def file(self, *statements):
        self.home.mkdir(exist_ok=True)
        (self.home / "policy").write_text(json.dumps({"ID": "written-by-hand", **json.loads(policy(*statements))}))
        return self.home / "policy"

    def add_policy(self, name, *statements):
        self.mc(f"admin policy create @ {name}", self.file(*statements))

    def add_user(self, name, *policies):
        self.mc(f"admin user add @ {name} {secret_of(name)}")
        if policies:
            self.mc(f"admin policy attach @ --user {name}", *policies)

    def add_key(self, parent, name, *options):
        self.mc(f"admin user svcacct add @ {parent} --access-key {name} --secret-key {secret_of(name)}", *options)

    def client(self, name=None, secret=None):
        return Client(self.address, Signer(name or self.root, secret or (secret_of(name) if name else KEY)))

    def reads(self, name, target, secret=None):
        return self.client(name, secret).get(target).status == 200


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = import_cluster(tmp_path_factory.mktemp("new") / "cluster", nodes=3, replicas=3)
    for number in range(_ACCOUNTS):
        cluster.add_user(f"account{number}:owner", KEY, ".admin")
    cluster.add_user("admin:importer", KEY, ".admin")
    with cluster:
        yield cluster


@pytest.fixture
def old(tmp_path):
    with running_minio(str(tools.from_conda_forge("minio", MINIO)), tmp_path, ("root", KEY), "localhost") as address:
        yield Store(address, "root", tmp_path / "old")


@pytest.fixture
def new(cluster, tmp_path):
    return Store(cluster.address, f"account{next(_numbers)}:owner", tmp_path / "new")


@pytest.fixture
def run(cluster, old, new, tmp_path):
    return Importer(cluster, "http://{}:{}".format(*old.address), tmp_path / "importer", "root", login=new.root)


def identities(run):
    (event,) = (each for each in run.events if each["type"] == "identities")
    return {name: value for name, value in event.items() if value and name != "type"}


def refused(result):
    return dict(reason.split(": ", 1) for reason in result["reasons"])


def outcomes(store, name):
    """Returns whether the store allows each of a number of typical requests."""
    client, root, found = store.client(name) if name else Client(store.address, None), store.client(), {}
    found["list buckets"] = client.get("/").texts("Buckets/Bucket/Name")
    for bucket in ("photos", "homes", "site"):
        requests = [("GET", f"/{bucket}{query}") for query in ("", "?prefix=ann/", "?location", "?versions", "?policy")]
        requests += [("HEAD", f"/{bucket}"), ("GET", f"/{bucket}?uploads"), ("GET", f"/{bucket}?versioning")]
        for key in ("ann/file", "secret/file"):
            target = f"/{bucket}/{key}"
            version = ok(root.put(target, b"1")).headers.get("x-amz-version-id")
            requests += [("GET", target), ("GET", f"{target}?tagging"), ("PUT", target), ("POST", f"{target}?uploads")]
            requests += [("GET", f"{target}?tagging&versionId={version}")] if version else []
            requests += [(method, f"{target}?versionId={version}") for method in ("GET", "DELETE") if version]
            requests += [("DELETE", target)]
        for method, target in requests:
            status = client.ask(method, target).status
            assert status in (200, 204, 403, 404), (name, method, target, status)
            found[f"{method} {target.partition('Id=')[0]}"] = status != 403
    return found


def test_the_keys_of_applications_have_the_same_rights_and_the_same_refusals(cluster, old, new, run):
    for bucket in ("photos", "homes", "site"):
        ok(old.client().put(f"/{bucket}"))
    put_setting(old.client(), "/photos?versioning", VERSIONING.format("Enabled"))
    public = allow("s3:GetObject", f"{S3}site/*", Principal="*")
    hidden = deny("s3:GetObject", f"{S3}site/secret/*", Principal="*")
    named = allow("s3:PutObject", f"{S3}site/*", Principal={"AWS": ["nobody", "arn:aws:iam:::user/ann"]})
    put_setting(old.client(), "/site?policy", old.file(public, hidden, named).read_bytes())
    old.mc("quota set @/homes --size 1MB")
    old.add_policy("photos", allow("s3:*", f"{S3}photos/*"), {"Effect": "Allow", "Action": "admin:ServerInfo"})
    old.add_policy("no-secrets", deny("s3:*", f"{S3}*/secret/*"))
    old.add_policy("no-homes", deny("s3:*", f"{S3}homes/*"))
    old.add_policy("no-removal", deny(["s3:DeleteObject", "s3:GetObject", "s3:GetObjectTagging"], f"{S3}photos/*"))
    usual = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"]
    old.add_policy("usual", allow(usual, [f"{S3}photos", f"{S3}photos/*"]))
    own_prefix = {"StringLike": {"s3:prefix": "${aws:username}/*"}}
    old.add_policy(
        "home",
        allow("s3:ListBucket", f"{S3}homes", Condition=own_prefix),
        allow(["s3:GetObject", "s3:PutObject"], S3 + "homes/${aws:username}/*"),
    )
    users = {
        "ann": ["home"], "app": ["photos"], "backup": ["usual"], "member": [], "reader": ["readonly"],
        "writer": ["writeonly"], "fenced": ["readwrite", "no-homes"], "nobody": [], "locked": ["readwrite"], "idle": [],
        "careful": ["readwrite", "no-removal"],
    }  # fmt: skip
    for name, policies in users.items():
        old.add_user(name, *policies)
    for group, member in (("staff", "member"), ("former", "idle")):
        old.mc(f"admin group add @ {group} {member}")
        old.mc(f"admin policy attach @ readwrite no-secrets --group {group}")
    old.mc("admin group disable @ former")
    expiry = time.strftime("%Y-%m-%dT00:00:00Z", time.gmtime(time.time() + 30 * 86400))
    narrow = old.file(allow("s3:GetObject", [f"{S3}photos/*", f"{S3}homes/*"]))
    old.add_key("app", "app-narrow", "--policy", narrow, "--expiry", expiry, "--name", "ci", "--description", "for CI")
    keys = {"ann-key": "ann", "member-key": "member", "locked-key": "locked", "root-key": "root", "off-key": "app"}
    for name, parent in keys.items():
        old.add_key(parent, name)
    old.mc("admin user svcacct disable @ off-key")
    old.mc("admin user disable @ locked")

    run.rehearsed()
    assert identities(run) == {"copied": 26, "unchanged": 4, "finished": True}
    assert "statements for arn:aws:iam:::user/ann, nobody are left out" in run.notices
    differences = {}
    for name in (None, *users, *keys, "app-narrow"):
        before, after = outcomes(old, name), outcomes(new, name)
        differences |= {(name, each): (before[each], after[each]) for each in before if before[each] != after[each]}
    # These requests leave out one deliberate difference: here, a key may also do what a bucket policy without a Deny
    # allows to anonymous clients.
    assert differences == {}, "\n".join(map(str, differences.items()))

    fields = ("parentUser", "accountStatus", "name", "description", "expiration")
    before, after = (store.mc("admin user svcacct info @ app-narrow")[0] for store in (old, new))
    assert [after[name] for name in fields] == [before[name] for name in fields]
    assert new.mc("quota info @/homes")[0]["quota"] == 1_000_000
    assert new.client().put("/homes/large", b"x" * 1_000_001).status != 200
    (journal,) = run.home.rglob("*.db")
    assert b"the-secret-of" not in journal.read_bytes() and "the-secret-of" not in f"{run.events}{cluster.logs()}"


def test_a_repeated_run_changes_nothing_and_later_runs_follow_the_source(old, new, run):
    ok(old.client().put("/followed"))
    ok(old.client().put("/followed/key", b"1"))
    old.add_policy("reading", allow("s3:GetObject", f"{S3}followed/*"))
    old.add_policy("unused", allow("s3:GetObject", f"{S3}other/*"))
    for name in ("rotated", "rotated-here", "disabled", "deleted", "moved"):
        old.add_user(name, *(["reading"] * (name != "moved")))
    old.mc("admin group add @ readers moved")
    old.mc("admin policy attach @ reading --group readers")
    for name in ("revoked-key", "narrowed-key"):
        old.add_key("rotated", name)
    run()
    assert identities(run) == {"copied": 11, "unchanged": 4}
    run()
    assert identities(run) == {"unchanged": 15}
    assert all(new.reads(name, "/followed/key") for name in ("rotated", "disabled", "deleted", "moved", "revoked-key"))

    new.mc("admin user add @ rotated-here a-secret-set-here")
    old.mc("admin policy attach @ readonly --user rotated-here")
    old.mc("admin user add @ rotated another-secret")
    old.mc("admin user disable @ disabled")
    old.mc("admin user rm @ deleted")
    old.mc("admin group rm @ readers moved")
    old.mc("admin group rm @ readers")
    old.mc("admin policy rm @ unused")
    old.mc("admin user svcacct rm @ revoked-key")
    old.mc("admin user svcacct edit @ narrowed-key --policy", old.file(allow("s3:GetObject", f"{S3}other/*")))
    run.rehearsed()
    assert identities(run) == {"updated": 5, "removed": 4, "unchanged": 6, "finished": True}
    ended = ("rotated", "rotated-here", "disabled", "deleted", "moved", "revoked-key", "narrowed-key")
    until(lambda: not any(new.reads(name, "/followed/key") for name in ended), "the old keys are refused")
    assert new.reads("rotated", "/followed/key", "another-secret")
    assert new.reads("rotated-here", "/followed/key", "a-secret-set-here")

    new.mc("admin user rm @ rotated")
    run()
    assert identities(run) == {"finished": True} and "rotated" not in [
        each["accessKey"] for each in new.mc("admin user ls @")
    ]


def test_identities_that_the_import_did_not_write_are_left_alone(cluster, old, new, run):
    ok(old.client().put("/shared"))
    ok(old.client().put("/shared/key", b"1"))
    for store, resource in ((old, "shared"), (new, "own")):
        store.add_policy("clash", allow("s3:GetObject", f"{S3}{resource}/*"))
        store.add_policy("by-script", allow("s3:*", f"{S3}shared/*"))
        store.add_user("equal", "by-script")
        store.add_user("other-rights", "readonly" if store is old else "writeonly")
        store.add_user("other-secret")
        store.mc("admin group add @ team equal")
    new.mc("admin user add @ other-secret a-secret-set-here")
    old.add_user("client", "clash")
    old.add_user("owner")
    old.add_user("elsewhere")
    Store(cluster.address, OLD, new.home).mc("admin user add @ elsewhere a-secret-set-here")
    old.add_key("other-secret", "orphan-key")
    old.add_key("equal", "equal-key")
    before = new.mc("admin user ls @"), new.mc("admin policy info @ clash")

    reasons = refused(run.rehearsed(code=3))
    assert {name: reason[:30] for name, reason in reasons.items()} == {
        "policy clash": "the destination has a differen",
        "user other-rights": "the destination has a differen",
        "user other-secret": "the destination has it with an",
        "user owner": f"{new.root} is a user of the cluster"[:30],
        "user elsewhere": "The access key elsewhere is al",
        "service account orphan-key": "its parent other-secret was no",
    }
    users = new.mc("admin user ls @")
    assert all(each in users for each in before[0]) and new.mc("admin policy info @ clash") == before[1]
    assert "policyName" not in new.mc("admin user info @ client")[0] and new.reads("equal-key", "/shared/key")
    assert refused(run(code=3)) == reasons and identities(run).keys() == {"unchanged", "failed", "problems"}


def test_users_with_the_names_of_built_in_users_are_copied_and_updated(cluster, old, tmp_path):
    new = Store(cluster.address, "admin:importer", tmp_path / "new")
    run = Importer(cluster, "http://{}:{}".format(*old.address), tmp_path / "importer", "root", login=new.root)
    ok(old.client().put("/named"))
    ok(old.client().put("/named/key", b"1"))
    old.add_user("admin", "readonly")
    old.add_key("admin", "key-of-admin")
    run()
    assert new.reads("admin", "/named/key") and new.reads("key-of-admin", "/named/key")
    old.mc("admin user add @ admin another-secret")
    old.add_key("admin", "second-key-of-admin")
    run.rehearsed()
    until(lambda: new.reads("admin", "/named/key", "another-secret"), "the secret is replaced")


def test_a_user_who_would_lack_a_denial_stays_disabled_and_other_refusals_are_listed(old, new, run):
    ok(old.client().put("/guarded"))
    ok(old.client().put("/guarded/key", b"1"))
    old.add_policy("odd!name", deny("s3:GetObject", f"{S3}guarded/*"))
    old.add_user("direct", "readwrite", "odd!name")
    old.add_user("grouped", "readwrite")
    old.mc("admin group add @ guards grouped")
    old.mc("admin policy attach @ odd!name --group guards")
    for name in ("Twin", "twin", "joiner"):
        old.add_user(name, "readwrite")
    for number in range(11):
        old.mc(f"admin group add @ group{number} joiner")
    old.add_key("direct", "direct-key")

    reasons = refused(run.rehearsed(code=3))
    assert reasons.keys() == {"policy odd!name", "user direct", "user grouped", "user twin", "user joiner"}
    assert "stays disabled" in reasons["user grouped"] and "LimitExceeded" in reasons["user joiner"]
    assert not any(new.reads(name, "/guarded/key") for name in ("direct", "direct-key", "grouped", "twin", "joiner"))
    assert new.reads("Twin", "/guarded/key")

    old.mc("admin policy detach @ odd!name --user direct")
    assert "user direct" not in refused(run.rehearsed(code=3))
    until(lambda: new.reads("direct-key", "/guarded/key"), "the user is enabled")


def test_the_import_says_what_it_leaves_out(cluster, old, new, run):
    ok(old.client().put("/plain"))
    ok(old.client().put("/plain/key", b"1"))
    old.mc("quota set @/plain --size 1MB")
    old.add_user("no-admin", "readwrite")
    old.add_user("an-admin", "consoleAdmin")
    old.add_key("root", "key-of-root")
    old.add_policy("readonly", allow("s3:ListBucket", f"{S3}plain"))
    sts = Client(old.address, Signer("no-admin", secret_of("no-admin"), service="sts"))
    form = {"content-type": "application/x-www-form-urlencoded"}
    ok(sts.ask("POST", "/", b"Action=AssumeRole&Version=2011-06-15", form))

    assert run("plain") == {"copied": 1} and "unless you add --identities yes" in run.notices
    assert run("--identities", "no") == {"unchanged": 1} and "service accounts" not in run.notices
    assert run.text("plain=other", "--identities", "yes")[0] == 2
    run.user, run.key = "no-admin", secret_of("no-admin")
    assert run.rehearsed("--hidden-keys", "/dev/null") == {"unchanged": 1}
    assert "lacks admin:ExportIAM" in run.notices and "quotas are not copied" in run.notices
    assert "AccessDenied" in refused(run("--identities", "yes", code=3))["identities"]
    assert new.mc("admin user ls @") == []

    run.user, run.key = "an-admin", secret_of("an-admin")
    assert "import with the root user's key" in refused(run.rehearsed(code=3))["service account key-of-root"]
    assert "the temporary credentials of no-admin are not copied" in run.notices
    assert "s3:ListBucket" in str(new.mc("admin policy info @ readonly"))
    run.user, run.key = "root", KEY
    run()
    assert identities(run) == {"copied": 1, "unchanged": 7} and new.reads("key-of-root", "/plain/key")


def test_users_get_no_access_to_the_buckets_that_the_account_has_without_consent(old, new, run):
    ok(new.client().put("/private"))
    ok(new.client().put("/private/key", b"1"))
    old.add_user("everywhere", "readwrite")
    assert "--identities yes" in refused(run(code=3))["identities"]
    assert not new.reads("everywhere", "/private/key")
    run("--identities", "yes")
    assert new.reads("everywhere", "/private/key")


def test_another_store_is_never_asked_for_identities(cluster, new, tmp_path):
    source = s3_client(cluster.address, OLD)
    ok(source.put("/foreign"))
    run = Importer(cluster, cluster.endpoint, tmp_path, login=new.root)
    assert run("foreign=foreign-copy") == {} and "only MinIO shows them" in run.notices
    assert run("foreign=foreign-copy", "--identities", "yes") == {} and "only MinIO shows them" in run.notices
