"""`mc event`, `mc watch`, `mc mirror --watch`, `mc ilm` and minio-py's listener, against objstore and a real MinIO.

Each test runs against both stores. A condition on `store.is_minio` records a deliberate difference.
"""

import itertools
import json
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.clients import tools
from tests.clients.drivers import ClientFailed, Command
from tests.clients.machine import MC
from tests.clients.test_first_pages import MINIO
from tests.cluster.test_events import KEY, PATIENCE_S, Site
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.events import Webhook

pytestmark = [pytest.mark.cluster, pytest.mark.long]
HOOK, OTHER = "arn:minio:sqs::HOOK:webhook", "arn:minio:sqs::OTHER:webhook"
_numbers = itertools.count()


class Store:
    def __init__(self, is_minio, address, access, hook, folder):
        self.is_minio, self.hook, self.folder = is_minio, hook, folder
        self.s3, self.login = Client(address, Signer(access, KEY)), ["{}:{}".format(*address), access, KEY]
        self.program = tools.from_conda_forge("mc", MC)
        self.environ = {"MC_CONFIG_DIR": str(folder / "mc"), "MC_UPDATE": "off", "NO_PROXY": "*", "HOME": str(folder)}
        self.mc("alias", "set", "s", f"http://{self.login[0]}", access, KEY)

    def mc(self, *words):
        return Command(self.program, self.environ).output(list(map(str, words)))

    def fails(self, *words):
        with pytest.raises(ClientFailed) as caught:
            self.mc(*words)
        return str(caught.value)

    def bucket(self, *options):
        name = f"bucket-{next(_numbers)}"
        self.mc("mb", *options, f"s/{name}")
        return name

    @contextmanager
    def running(self, *words):
        """Runs a command in the background. Yields a function that returns the lines that it has printed."""
        log = self.folder / f"output-{next(_numbers)}"
        with log.open("w") as file, subprocess.Popen(words, env=self.environ, stdout=file, stderr=file) as process:
            try:
                yield lambda: log.read_text().split("\n")[:-1]
            finally:
                process.kill()

    def put_until(self, path, condition):
        """Writes an object until a client has noticed it. No client reports when it has begun to listen."""
        until(lambda: self.s3.put(path, b"x") and condition(), f"a client notices {path}", PATIENCE_S, 0.5)


@pytest.fixture(scope="module", params=["minio", "objstore"])
def store(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp(request.param)
    with ExitStack() as stack:
        hook = stack.enter_context(Webhook())
        urls = {"HOOK": f"{hook.url}/hook", "OTHER": f"{hook.url}/other"}
        if request.param == "minio":
            more = {f"MINIO_NOTIFY_WEBHOOK_ENDPOINT_{name}": url for name, url in urls.items()}
            more |= {f"MINIO_NOTIFY_WEBHOOK_ENABLE_{name}": "on" for name in urls}
            program = str(tools.from_conda_forge("minio", MINIO))
            address = stack.enter_context(running_minio(program, folder, ("root", KEY), "localhost", more))
            yield Store(True, address, "root", hook, folder)
        else:
            site = Site(folder, nodes=1, replicas=1, proxy_workers=2)
            stack.enter_context(site.cluster)
            for name, url in urls.items():
                assert site.events("add", name, url)[0] == 0
            yield Store(False, site.cluster.address, "ann:user", hook, folder)
            site.cluster.assert_no_traceback()


def test_event_add_without_options_sends_changes_and_reads(store):
    bucket = store.bucket()
    store.mc("event", "add", f"s/{bucket}", HOOK)
    listed = store.mc("event", "ls", f"s/{bucket}")
    assert all(f"s3:Object{name}:*" in listed for name in ("Created", "Removed", "Accessed"))
    for method in ("PUT", "GET", "HEAD", "DELETE"):
        assert store.s3.ask(method, f"/{bucket}/k", b"hello" * (method == "PUT")).status < 300

    def sizes():
        mine = [each for each in store.hook.records if each["s3"]["bucket"]["name"] == bucket]
        return {each["eventName"].removeprefix("s3:"): each["s3"]["object"].get("size") for each in mine}

    expected = {"ObjectCreated:Put": 5, "ObjectAccessed:Get": 5, "ObjectAccessed:Head": 5, "ObjectRemoved:Delete": None}
    until(lambda: sizes() == expected, "all events arrive", PATIENCE_S)
    store.mc("event", "rm", f"s/{bucket}", HOOK)
    assert store.mc("event", "ls", f"s/{bucket}") == ""


@pytest.mark.parametrize(
    "options", [(), ("--event", "put", "--prefix", "in/", "--suffix", ".jpg")], ids=["all", "some"]
)
def test_event_add_can_be_repeated_with_ignore_existing_and_a_second_target_can_be_added(store, options):
    path = f"s/{store.bucket()}"
    for _ in range(2):
        store.mc("event", "add", path, HOOK, "--ignore-existing", *options)
    store.fails("event", "add", path, HOOK, *options)
    store.mc("event", "add", path, OTHER, "--ignore-existing", *options)
    assert [line.split()[0] for line in store.mc("event", "ls", path).splitlines()] == [HOOK, OTHER]
    store.mc("event", "rm", path, HOOK, *options)
    assert [line.split()[0] for line in store.mc("event", "ls", path).splitlines()] == [OTHER]
    store.mc("event", "rm", path, "--force")
    assert store.mc("event", "ls", path) == ""


def test_rules_with_one_target_overlap_only_in_minio(store):
    path = f"s/{store.bucket()}"
    store.mc("event", "add", path, HOOK, "--prefix", "a/b")
    wider = ("event", "add", path, HOOK, "--prefix", "a/", "--ignore-existing")
    if store.is_minio:
        store.mc(*wider)
    else:
        assert "ambiguously defined" in store.fails(*wider)  # As in Amazon S3.


@pytest.mark.parametrize("scope", ["bucket", "all buckets"])
def test_watch_prints_changes_and_reads(store, scope):
    bucket, key = store.bucket(), "dir/a b+é"
    with store.running(store.program, "watch", "--json", f"s/{bucket}" if scope == "bucket" else "s") as lines:
        store.put_until(f"/{bucket}/ready", lines)
        for method in ("PUT", "GET", "HEAD", "DELETE"):
            store.s3.ask(method, f"/{bucket}/dir/a%20b%2B%C3%A9", b"hello" * (method == "PUT"))

        def events():
            found = [json.loads(line)["events"] for line in lines()]
            return sorted((each["type"], each["size"]) for each in found if each["path"].endswith(f"/{bucket}/{key}"))

        until(lambda: len(events()) >= 4, "all events are printed", PATIENCE_S)
        assert events() == [
            ("s3:ObjectAccessed:Get", 5),
            ("s3:ObjectAccessed:Head", 5),
            ("s3:ObjectCreated:Put", 5),
            ("s3:ObjectRemoved:Delete", 0),
        ]


def test_mirror_follows_uploads_in_parts_copies_and_removals(store, tmp_path):
    bucket, copy, large = store.bucket("--with-versioning"), tmp_path / "copy", tmp_path / "large"
    copy.mkdir()
    large.write_bytes(bytes(range(256)) * 70_000)
    with store.running(store.program, "mirror", "--watch", "--remove", "--overwrite", f"s/{bucket}", copy):
        for key in ("listed", "ready"):
            store.put_until(f"/{bucket}/{key}", (copy / key).exists)
        store.mc("cp", large, f"s/{bucket}/dir/in parts")
        store.mc("cp", f"s/{bucket}/listed", f"s/{bucket}/copied")
        until((copy / "copied").exists, "the copy is mirrored", PATIENCE_S)
        store.mc("rm", f"s/{bucket}/listed")
        until(lambda: not (copy / "listed").exists(), "the removal is mirrored", PATIENCE_S)
        until((copy / "dir/in parts").exists, "the large object is mirrored", PATIENCE_S)
        assert (copy / "dir/in parts").read_bytes() == large.read_bytes()


def test_minio_py_listens(store):
    bucket, script = store.bucket(), Path(__file__).with_name("with_minio_listener.py")
    with store.running(tools.python_with("s3"), script, *store.login, bucket) as lines:
        store.put_until(f"/{bucket}/py/a%20b", lambda: store.s3.put(f"/{bucket}/other") and lines())
        record = json.loads(lines()[0])
    shown = record["s3"]["object"]
    assert (record["eventName"], shown["key"], shown["size"]) == ("s3:ObjectCreated:Put", "py/a b", 1)
    assert shown["userMetadata"] == {"content-type": shown["contentType"]}


def rules(store, path):
    found = json.loads(store.mc("ilm", "rule", "export", path))["Rules"]
    return [{name: value for name, value in rule.items() if name != "ID"} for rule in found]


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ("--noncurrent-expire-newer 3", {"NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 3}}),
        ("--noncurrent-expire-days 7", {"NoncurrentVersionExpiration": {"NoncurrentDays": 7}}),
        (
            "--noncurrent-expire-days 7 --noncurrent-expire-newer 2 --expire-delete-marker",
            {
                "NoncurrentVersionExpiration": {"NoncurrentDays": 7, "NewerNoncurrentVersions": 2},
                "Expiration": {"ExpiredObjectDeleteMarker": True},
            },
        ),
        ("--expire-days 30 --prefix logs/", {"Expiration": {"Days": 30}, "Filter": {"Prefix": "logs/"}}),
        ("--expire-days 30 --size-gt 1KiB", {"Expiration": {"Days": 30}, "Filter": {"ObjectSizeGreaterThan": 1024}}),
        ("--expire-days 1 --tags a=b", {"Expiration": {"Days": 1}, "Filter": {"Tag": {"Key": "a", "Value": "b"}}}),
        (
            "--expire-days 1 --prefix p --tags a=b --size-lt 9",
            {
                "Expiration": {"Days": 1},
                "Filter": {"And": {"Prefix": "p", "Tags": [{"Key": "a", "Value": "b"}], "ObjectSizeLessThan": 9}},
            },
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_ilm_rules_are_added_listed_exported_imported_edited_and_removed(store, options, expected):
    path, other = (f"s/{store.bucket('--with-versioning')}" for _ in range(2))
    rule_id = json.loads(store.mc("ilm", "rule", "add", "--json", path, *options.split()))["id"]
    assert rules(store, path) == [{**expected, "Status": "Enabled"}]
    assert rule_id in store.mc("ilm", "rule", "ls", path)
    exported = store.mc("ilm", "rule", "export", path)
    command = [store.program, "ilm", "rule", "import", other]
    subprocess.run(command, env=store.environ, input=exported.encode(), check=True, capture_output=True)
    assert store.mc("ilm", "rule", "export", other) == exported
    store.mc("ilm", "rule", "edit", "--id", rule_id, "--disable", "--noncurrent-expire-newer", 5, path)
    (edited,) = rules(store, path)
    assert (edited["Status"], edited["NoncurrentVersionExpiration"]["NewerNoncurrentVersions"]) == ("Disabled", 5)
    store.mc("ilm", "rule", "rm", "--id", rule_id, path)
    store.mc("ilm", "rule", "rm", "--all", "--force", other)
    for each in (path, other):
        store.fails("ilm", "rule", "ls", each)


@pytest.mark.parametrize(
    ("options", "refusal"),
    [
        ("--expire-days 1 --expire-all-object-versions", "--noncurrent-expire-days"),
        ("--noncurrent-expire-newer 101", "from 1 to 100"),  # The limit of Amazon S3.
    ],
)
def test_ilm_rules_that_only_minio_accepts(store, options, refusal):
    words = ("ilm", "rule", "add", f"s/{store.bucket('--with-versioning')}", *options.split())
    if store.is_minio:
        store.mc(*words)
    else:
        assert refusal in store.fails(*words)
