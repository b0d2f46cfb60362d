"""The same scripts of `mc admin` and of MinIO's SDK, against a real MinIO and against a cluster of `objstore up`."""

import json
import os
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from tests.clients import tools
from tests.clients.machine import MC
from tests.clients.test_first_pages import MINIO
from tests.s3.minio import running_minio
from tests.support.cluster import Cluster, until
from tests.support.disks import own_disks
from tests.support.events import Webhook
from tests.support.iam import allow, policy

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT = ("minioadmin", "secret-of-root")
KEYS = {
    "s": ROOT,
    **{name: (name, f"{name}-secret") for name in ("app", "ann", "bob", "eve", "ops", "key", "all", "admin", "owner")},
}
"""The access key and the secret key of each alias."""
FILES = {
    "app.json": policy(allow(["s3:*"], ["arn:aws:s3:::data", "arn:aws:s3:::data/*"])),
    "get.json": policy(allow(["s3:GetObject", "s3:GetBucketLocation"], ["arn:aws:s3:::*"])),
    "users.json": policy({"Effect": "Allow", "Action": ["admin:ListUsers", "admin:GetUser"]}),
    "bad.json": policy({"Effect": "Allow", "Action": ["s3:GetObject"]}),
    "home.json": policy(allow(["s3:*"], ["arn:aws:s3:::homes/${aws:username}/*"])),
    "file": "content",
}
START_SCRIPT = """
mc alias set new "$ENDPOINT" minioadmin secret-of-root
mc ready new
mc admin info new
mc mb --ignore-existing new/data
mc admin user add new app app-secret
mc admin user info new ops || mc admin user add new ops ops-secret
mc admin policy create new app app.json
mc admin policy attach new app --user app
mc admin group add new admins ops
mc admin policy attach new consoleAdmin --group admins
mc admin user svcacct info new backup || mc admin user svcacct add new app --access-key backup --secret-key 12345678
mc admin user svcacct info new tool || mc admin accesskey create new --access-key tool --secret-key 12345678
mc quota set new/data --size 1GiB
mc cp file app/data/file
mc admin user ls ops
"""
WEBHOOK_SCRIPT = """
mc admin config get s notify_webhook:app || mc admin config set s notify_webhook:app endpoint="$1" auth_token=a-token
mc admin config set s notify_webhook:spare enable=off endpoint="$1/spare?a=b" queue_limit=5
mc admin service restart s --json
"""
UPLOADS = """
mc ready s
mc mb s/events
mc event add s/events arn:minio:sqs::app:webhook
head -c 17000000 /dev/zero > large.bin
mc cp --attr 'my_key=a b;Color=red;Cache-Control=no-cache;Content-Language=de' app.json s/events/put
mc cp s/events/put s/events/copy
mc cp --attr size=large large.bin s/events/parts
mc cat s/events/put
mc rm s/events/copy
"""
USERS = """
mb s/people
cp file s/people/file
admin user add s ann ann-secret
admin user add s bob bob-secret
admin user add s minioadmin 12345678
admin user add s Ann 12345678
admin user add s a:b 12345678
admin user info s absent
admin user rm s absent
admin user disable s absent
admin user info ann ann
admin user info ann bob
admin user ls ann
admin user add ann bob 12345678
cat ann/people/file
admin policy attach s readonly --user ann
admin policy attach s readonly writeonly --user ann
admin policy attach s absent --user ann
admin policy attach s readonly --user absent
admin policy attach s readonly --group absent
admin policy attach ann consoleAdmin --user ann
cp file ann/people/by-ann
ls ann/people
admin policy detach s writeonly --user ann
admin user info s ann
admin user info  ann ann
admin user add ann ann ann-secret
admin user policy s ann
admin user disable s ann
stat ann/people/file
admin user enable s ann
admin policy info s readonly
admin policy info s readwrite
admin policy info s writeonly
admin policy info s diagnostics
admin policy info s consoleAdmin
admin policy info s absent
admin policy rm s absent
admin policy rm s readwrite
admin policy create s bad bad.json
admin policy create s users users.json
admin policy info s users
admin group add s staff ann bob
admin group add s staff absent
admin policy attach s users --group staff
admin user info bob ann
admin policy entities s --policy users
admin policy entities s --user ann --group staff
admin policy rm s users
admin group disable s staff
admin user info bob Ann
admin group info s staff
admin group info s absent
admin group rm s staff
admin group rm s staff ann bob
admin group rm s  staff
admin policy rm s  users
quota set s/people --size 1MiB
quota info s/people
quota clear s/people
quota info  s/people
quota set s/absent --size 1MiB
quota set ann/people --size 1MiB
admin info ann
admin config get s region
"""
SERVICE_ACCOUNTS = """
mb s/keys
cp file s/keys/file
admin user add s ann ann-secret
admin user add s bob bob-secret
admin policy attach s readwrite --user bob
admin accesskey create bob --access-key key --secret-key key-secret --policy get.json --name n --description d
admin user svcacct add bob bob --access-key all --secret-key all-secret
admin user svcacct add s bob --access-key all --secret-key all-secret
admin user svcacct add s bob --access-key ann --secret-key 12345678
admin user svcacct add s absent --access-key orphan --secret-key 12345678
admin user svcacct add ann bob --access-key stolen --secret-key 12345678
admin user svcacct add s ann --access-key past --secret-key 12345678 --expiry 2001-01-01
admin user svcacct add s minioadmin --access-key of-root --secret-key 12345678
admin user svcacct info s of-root
admin user add s all 12345678
cat key/keys/file
cp file key/keys/by-key
cp file all/keys/by-all
admin user svcacct info bob key
admin user svcacct info ann key
admin accesskey info s key
admin user svcacct ls bob bob
admin user svcacct ls ann bob
admin accesskey ls s bob
admin accesskey ls bob
admin user svcacct edit bob key --name other
admin user svcacct edit key key --policy app.json
admin user svcacct rm ann key
admin user svcacct add key bob --access-key wider --secret-key 12345678
admin accesskey disable s key
cat  key/keys/file
admin accesskey enable s key
admin accesskey edit s key --name renamed --expiry-duration 24h
admin user svcacct info s key
admin user disable s bob
admin user svcacct ls all bob
admin user enable s bob
admin accesskey rm bob key
admin accesskey rm s key
admin user rm s bob
admin user svcacct info s all
"""
BUILT_IN_NAMES = """
mb s/homes
admin user info s admin
admin user add s admin 12345678
admin user add s admin admin-secret
admin user add s owner owner-secret
admin user ls admin
admin policy attach s consoleAdmin --user admin
admin policy create admin home home.json
admin policy attach admin home --user owner
admin group add admin named admin owner
admin group info s named
admin user info s owner
admin policy entities s --user admin --user owner --policy home
cp file owner/homes/owner/file
cp file owner/homes/admin/file
admin user svcacct add owner owner --access-key of-owner --secret-key 12345678
admin user svcacct ls s owner
admin user svcacct info s of-owner
admin user disable s owner
admin user info  s owner
admin user rm admin owner
admin user rm s admin
admin user info  s admin
ls admin/homes
admin group rm s named
admin policy rm s home
"""
"""Each line is a command of mc. A second space distinguishes the repetition of a command."""
INVALID = "XMinioAdminInvalidArgument"
DIFFERENCES = {
    "admin user add s Ann 12345678": ("", INVALID, "IAM's names are unique without regard to case."),
    "admin user add s a:b 12345678": ("", "XMinioAdminInvalidAccessKey", "account:user is a key of the ini file."),
    "admin user info ann ann": ("AccessDenied", "", "A user needs no policy at all to serve itself."),
    "admin policy rm s readwrite": ("InternalError", INVALID, "The mistake is the client's."),
    "admin group info s staff": ("", "", "A disabled group shows the policies that it will have again."),
    "admin config get s region": ("", "NotImplemented", "The equivalent is objstore config."),
    "admin user svcacct info s of-root": ("", "", "An owner's service account shows the policies that it has."),
    "admin accesskey info s key": ("XMinioAdminVersionMismatch", "", "This MinIO is older than the route."),
    "admin accesskey ls s bob": ("", "", "The listing also has each key's name and status."),
    "admin accesskey ls bob": ("", "", "The listing also has each key's name and status."),
    "admin user svcacct ls all bob": ("AccessDenied", "InvalidAccessKeyId", "A disabled user has no valid key."),
    "admin user svcacct rm ann key": ("XMinioInvalidIAMCredentials", "AccessDenied", "Authorization comes first."),
    "admin user svcacct info s key": ("", "", "An edit without --policy keeps the policy. MinIO removes it."),
    "admin user svcacct add key bob --access-key wider --secret-key 12345678": ("", "AccessDenied", "CVE-2025-62506"),
}
"""For each command whose result differs on purpose: MinIO's error code, ours, and the reason. '' is a success."""
TIMES = {"updatedAt", "timestamp", "CreateDate", "UpdateDate"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    found = Cluster(tmp_path_factory.mktemp("new") / "cluster", nodes=3, proxy_workers=2).init()
    set_owner_key(found.directory, KeyPair.chosen(ROOT[0], OWNER, ROOT[1]), "test")
    with own_disks(found), found:
        yield found
        found.assert_no_traceback()


@pytest.fixture(scope="module")
def stores(tmp_path_factory, cluster):
    """The addresses of MinIO and of objstore."""
    program = tools.from_conda_forge("minio", MINIO)
    with running_minio(str(program), tmp_path_factory.mktemp("minio"), ROOT, "localhost") as address:
        yield ["{}:{}".format(*each) for each in (address, cluster.address)]


def run(address, parent, command):
    folder = parent / address
    folder.mkdir(exist_ok=True)
    for name, text in FILES.items():
        (folder / name).write_text(text)
    environ = {f"MC_HOST_{alias}": f"http://{key}:{secret}@{address}" for alias, (key, secret) in KEYS.items()}
    environ |= {"PATH": f"{tools.from_conda_forge('mc', MC).parent}:{os.defpath}", "HOME": str(folder)}
    environ |= {"MC_UPDATE": "off", "ENDPOINT": f"http://{address}"}
    return subprocess.run(command, env=environ, cwd=folder, capture_output=True, text=True, timeout=120)


def comparable(value):
    """Returns a JSON value without times, empty fields and the order of lists."""
    if isinstance(value, dict):
        return {name: comparable(each) for name, each in sorted(value.items()) if each and name not in TIMES}
    return sorted(map(comparable, value), key=str) if isinstance(value, list) else value


def outcome(address, folder, line):
    """Returns the error code of a command, and the output of one of the admin API that has succeeded."""
    done = run(address, folder, ["mc", "--json", *shlex.split(line)])
    printed = [json.loads(each) for each in done.stdout.splitlines() if each.startswith("{")]
    for error in (each["error"] for each in printed if each.get("status") == "error"):
        cause = error["cause"]["error"] if isinstance(error, dict) else None
        return (cause or {}).get("Code", "failed"), None
    assert done.returncode == 0, (line, done.stdout, done.stderr)
    return "", comparable(printed) if line.startswith(("admin", "quota")) else None


def test_a_start_script_runs_twice(stores, tmp_path):
    for address in stores:
        for _ in range(2):
            done = run(address, tmp_path, ["sh", "-exc", START_SCRIPT])
            assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    "script", [USERS, SERVICE_ACCOUNTS, BUILT_IN_NAMES], ids=["users", "service accounts", "built-in names"]
)
def test_mc_gets_the_same_results_from_both_stores(stores, tmp_path, script):
    unexpected = []
    for line in script.strip().splitlines():
        with ThreadPoolExecutor(2) as pool:
            theirs, ours = pool.map(outcome, stores, [tmp_path] * 2, [line] * 2)
        is_expected = theirs != ours and (theirs[0], ours[0]) == DIFFERENCES[line][:2] if line in DIFFERENCES else None
        if not (theirs == ours if is_expected is None else is_expected):
            unexpected.append(f"{line}\n  MinIO:    {theirs}\n  objstore: {ours}")
    assert not unexpected, "\n".join(unexpected)


def test_a_script_adds_a_webhook_that_gets_the_same_metadata_from_both_stores(stores, tmp_path):
    def events_from(address):
        def shell(*words):
            done = run(address, tmp_path, ["sh", "-exc", words[0], "sh", *words[1:]])
            assert done.returncode == 0, done.stdout + done.stderr

        def mc(line):
            return run(address, tmp_path, ["mc", *line.split()]).stdout.replace(hook.url, "URL")

        def described():
            objects = {(each["eventName"], each["s3"]["object"]["key"]): each["s3"]["object"] for each in hook.records}
            return {name: (each.get("contentType"), each.get("userMetadata")) for name, each in objects.items()}

        with Webhook() as hook:
            shell(WEBHOOK_SCRIPT, hook.url)
            until(lambda: "arn:minio:sqs::app:webhook" in mc("admin info s --json"), "the target is in effect")
            shown = [mc(f"admin config get s notify_webhook{name}") for name in ("", ":app", ":spare --json")]
            shell(UPLOADS)
            until(lambda: expected <= described().keys(), "all events arrive")
            assert hook.requests[-1][1]["Authorization"] == "Bearer a-token"
            shell("mc event rm s/events --force; mc admin config reset s notify_webhook:app")
            return shown, {name: described()[name] for name in expected}

    expected = {
        ("s3:ObjectCreated:Put", "put"),
        ("s3:ObjectCreated:Copy", "copy"),
        ("s3:ObjectCreated:CompleteMultipartUpload", "parts"),
        ("s3:ObjectAccessed:Get", "put"),
        ("s3:ObjectRemoved:Delete", "copy"),
    }
    theirs, ours = map(events_from, stores)
    assert ours == theirs
    assert ours[0][1].startswith("notify_webhook:app endpoint=URL queue_limit=0 ")
    assert ours[1]["s3:ObjectCreated:Put", "put"][1]["X-Amz-Meta-My_key"] == "a b"


@pytest.mark.parametrize("kind", ["bucket", "iam"])
def test_a_refused_export_names_the_equivalent(cluster, tmp_path, kind):
    done = run("{}:{}".format(*cluster.address), tmp_path, ["mc", "--json", "admin", "cluster", kind, "export", "s"])
    assert done.returncode == 1 and "501 Not Implemented. Use: objstore import" in done.stdout


def test_the_sdk_gets_the_same_results_from_both_stores(stores, tmp_path):
    program = [tools.python_with("s3"), Path(__file__).with_name("with_minio_admin.py")]
    results = []
    for address in stores:
        done = run(address, tmp_path, [*program, address, *ROOT])
        assert done.returncode == 0, done.stderr
        results.append({step: comparable(result) for step, result in json.loads(done.stdout).items()})
    assert results[1] == results[0]
    assert results[1]["form upload"] == 204 and results[1]["placeholder role"] == len(b"content")


def test_objstore_user_list_shows_the_users_of_mc(cluster, tmp_path):
    address = "{}:{}".format(*cluster.address)
    for line in ("admin user add s admin admin-secret", "admin policy attach s readonly --user admin"):
        assert outcome(address, tmp_path, line)[0] == ""
    listed = cluster.objstore("user", "list", cluster.directory.root)[1].splitlines()
    assert outcome(address, tmp_path, "admin user rm s admin")[0] == ""
    assert "admin:admin  .admin" in listed
    assert "admin:admin+minio  IAM: admin in mc admin; policies readonly; access keys admin" in listed


def test_users_are_added_and_removed_while_a_node_is_down(cluster, tmp_path):
    address = "{}:{}".format(*cluster.address)

    def shows(text):
        return text in run(address, tmp_path, ["mc", "admin", "info", "s"]).stdout

    until(lambda: shows("3 drives online, 0 drives offline, EC:2"), "mc shows all drives")
    with cluster.killed(cluster.nodes[0]):
        until(lambda: shows("1 node offline, 2 drives online, 1 drive offline, EC:1"), "mc shows the failure")
        for line in ("admin user add s eve eve-secret", "admin policy attach s readwrite --user eve", "mb eve/eve"):
            assert outcome(address, tmp_path, line)[0] == "", line
        assert outcome(address, tmp_path, "admin user rm s eve")[0] == ""
    with cluster.killed(cluster.nodes[1]):
        until(lambda: outcome(address, tmp_path, "ls eve/eve")[0] == "InvalidAccessKeyId", "the removal holds")
