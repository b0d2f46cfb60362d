"""The commands that read, restore and purge the earlier states of a bucket, against the endpoint."""

import io
import json
import re
import time

import pytest

from tests.functional import everyday
from tests.functional.test_bucket_command import bucket, commands, s3  # noqa: F401

pytestmark = pytest.mark.cluster
GOOD = {"a": b"old", "dir/b": b"b" * 3000, "dir/é c": b"c", "dirty": b"same"}
DAMAGED = {"a": b"encrypted", "dir/é c": b"c", "dirty": b"same", "new": b"note"}


class Damaged:
    """A bucket with a trash that was GOOD at the time `good`, and is DAMAGED now."""

    def __init__(self, commands, send, name, folder):  # noqa: F811
        self.commands, self.send, self.name, self.folder = commands, send, name, folder
        self.write(GOOD)
        assert "trash       7 days\n" in commands.ok("bucket", "set", name, "--trash", "1w")
        self.good = f"{time.time():.5f}"
        self.write({key: DAMAGED[key] for key in ("a", "new")})
        commands.ok("rm", f"{name}/dir/b")

    def write(self, objects):
        for key, body in objects.items():
            assert self.send("PUT", f"/{self.name}/{key.replace('é ', '%C3%A9%20')}", body)[0] == 200

    def state(self, *options, name=None):
        to = self.folder / str(time.time_ns())
        self.commands.ok("cp", "-r", *options, f"objstore:{name or self.name}", to)
        return {str(path.relative_to(to)): path.read_bytes() for path in to.rglob("*") if path.is_file()}


@pytest.fixture
def damaged(commands, s3, bucket, tmp_path):  # noqa: F811
    return Damaged(commands, s3, bucket, tmp_path)


@pytest.mark.long
def test_an_earlier_state_is_read_restored_and_the_restore_is_undone(damaged):
    run, name, good = damaged.commands, damaged.name, damaged.good
    code, listed, understood = run("ls", name, "--at", good)
    assert (code, listed, bool(re.match(r"as of 20.* s ago\)", understood))) == (0, "a\ndir/\ndirty\n", True)
    assert "content-length  3\n" in run.ok("stat", f"{name}/a", "--at", good)
    assert damaged.state("--at", good) == GOOD

    code, plan, problem = run("restore", name, "--to", good)
    assert (code, "add --yes" in problem, damaged.state()) == (2, True, DAMAGED)
    assert re.findall(r"^  (\w+) .* (\S+)$", plan, re.M) == [("revert", "a"), ("undelete", "dir/b"), ("delete", "new")]
    assert run.ok("restore", f"{name}/dir", "--to", good, "-y").endswith("1 restored\n")
    undo = re.search(r"to undo this, run: objstore (.*)", run.ok("restore", name, "--to", good, "-y"))[1]
    assert damaged.state() == GOOD
    assert run.ok("restore", name, "--to", good, "-y") == "there is nothing to restore\n"

    run.ok(*undo.split(), "-y")
    assert damaged.state() == DAMAGED | {"dir/b": GOOD["dir/b"]}


@pytest.mark.long
def test_a_restore_to_before_the_period_of_the_trash_is_refused(damaged):
    listed = damaged.send("GET", f"/{damaged.name}?versions&prefix=a")[1].decode()
    expired = re.findall("<VersionId>(.*?)<", listed)[-1]  # The trash would remove it after a week.
    assert damaged.send("DELETE", f"/{damaged.name}/a?versionId={expired}")[0] == 204
    code, _, problem = damaged.commands("restore", damaged.name, "--to", "8d ago", "-y")
    assert (code, "may have expired" in problem, damaged.state()) == (1, True, DAMAGED)


@pytest.mark.long
def test_a_read_of_one_object_says_why_its_time_is_refused(damaged):
    for command in (["stat", f"{damaged.name}/a"], ["cp", f"objstore:{damaged.name}/a", damaged.folder / "a"]):
        code, _, problem = damaged.commands(*command, "--at", "8d ago")
        assert (code, "may have expired" in problem) == (1, True)


@pytest.mark.long
def test_a_write_during_the_prompt_is_kept_and_reported(damaged):
    class Keyboard(everyday.Terminal):
        def readline(self):
            damaged.write({"a": b"client"})
            return "y\n"

    errors = io.StringIO()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", Keyboard())
        words = ["restore", damaged.name, "--to", damaged.good, "--keep-new"]
        code = everyday.main(words, stdout=everyday.Terminal(), stderr=errors, environ=damaged.commands.environ)
    assert (code, "a: a client has changed it" in errors.getvalue()) == (1, True)
    assert damaged.state() == GOOD | {"a": b"client", "new": b"note"}


@pytest.mark.long
def test_a_time_or_a_snapshot_is_restored_into_another_bucket_or_in_place(damaged):
    run, name, other = damaged.commands, damaged.name, f"{damaged.name}-2"
    run.ok("restore", name, "--to", damaged.good, "--into", other, "-y")
    assert (damaged.state(name=other), damaged.state()) == (GOOD, DAMAGED)
    assert run.ok("restore", name, "--to", damaged.good, "--into", other) == "there is nothing to restore\n"

    run.ok("snapshot", "create", name, "yesterday")
    run.ok("restore", name, "--to", damaged.good, "-y")
    run.ok("restore", name, "--to", "yesterday", "--into", other, "-y")
    run.ok("restore", name, "--to", "yesterday", "-y")
    assert (damaged.state(name=other), damaged.state()) == (GOOD | DAMAGED, DAMAGED)
    assert run.ok("restore", name, "--to", "yesterday") == "there is nothing to restore\n"
    assert "no such snapshot" in run("restore", name, "--to", "monday")[2]
    run.ok("snapshot", "delete", name, "yesterday")
    run.ok("bucket", "remove", other, "--force", "--yes")


def test_the_trash_is_listed_restored_and_emptied(damaged):
    run, name = damaged.commands, damaged.name
    rows = [json.loads(line) for line in run.ok("trash", "list", name, "--json").splitlines()]
    assert [(row["name"], "deleted" in row) for row in rows] == [("a", False), ("dir/b", True)]
    run.ok("trash", "restore", name, "-y")
    assert damaged.state() == DAMAGED | {"dir/b": GOOD["dir/b"]}
    run.ok("trash", "restore", f"{name}/a", "-y")
    run.ok("rm", f"{name}/new")

    assert run.ok("trash", "empty", name, "-y") == "3 emptied\n"
    shown = json.loads(run.ok("bucket", "set", name, "--trash", "off", "--json"))
    assert (shown["bytes"], shown["trash"], shown["versioning"]) == (sum(map(len, GOOD.values())), None, "suspended")
    assert (damaged.state(), run.ok("trash", "list", name)) == (GOOD, "")


@pytest.mark.parametrize("command", ["restore", "trash", "versions"])
def test_a_restore_says_that_an_object_has_become_private(damaged, command):
    run, name, send = damaged.commands, damaged.name, damaged.send
    assert send("PUT", f"/{name}/dir/public?x-amz-acl=public-read", b"p")[0] == 200
    (version,) = (each["version_id"] for each in json.loads(run.ok("versions", f"{name}/dir/public", "--json")))
    run.ok("rm", f"{name}/dir/public")
    block = b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"
    assert send("PUT", f"/{name}?publicAccessBlock", block)[0] == 200
    words = {
        "restore": ("restore", f"{name}/dir/", "--to", version, "-y"),
        "trash": ("trash", "restore", f"{name}/dir/", "-y"),
        "versions": ("versions", f"{name}/dir/public", "--restore", version),
    }
    code, output, errors = run(*words[command])
    assert (code, re.findall(r"(\S+): it is private now", errors)) == (0, ["dir/public"])
    assert command != "trash" or output.endswith("2 restored, 1 made private\n")
