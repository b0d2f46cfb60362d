"""The steps of `objstore up` that copy the configuration to the drives and restore it. No server is started."""

import errno
import io
import shutil
import threading
from unittest.mock import Mock

import pytest

from objstore.admin.node import drive_keeper
from objstore.admin.node.drive_keeper import DriveKeeper
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.cli.cluster import recovery
from objstore.cli.cluster.credentials import main_user, pairs_of
from objstore.cli.cluster.options import owner_key
from objstore.cli.terminal import CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import RECORD_FILE
from objstore.cluster.local.identity import drive_guard
from objstore.cluster.recovery import drive_copies
from objstore.cluster.recovery.drive_places import node_places
from objstore.cluster.recovery.etc_files import BeingChanged
from objstore.cluster.recovery.recovery_key import read_recovery_key
from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime import polling
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs
from tests.support.cluster import PATIENCE_S, objstore
from tests.support.ports import PortBlock

OWNER = {"OBJSTORE_ACCESS_KEY": "owner", "OBJSTORE_SECRET_KEY": "a short secret"}


class Site:
    """A directory with the drives a, b and c. start() does to them what `up` and its servers do."""

    def __init__(self, root, *options, environ=None):
        self.root, self.directory = root, ClusterDirectory(root / "dir")
        drives = [root / name for name in "abc"]
        options = ("--port", 0, "--part-power", 3, *options, "--drives", *drives)
        assert objstore("init", self.directory.root, *options, environ=environ)[0] == 0
        self.first_output = self.start()
        self.key = {"OBJSTORE_RECOVERY_KEY": read_recovery_key(self.directory.etc)}

    def start(self, *names, environ=None):
        output = io.StringIO()
        terminal = Terminal(output, output, environ or {})
        recovery.recover(self.directory, [self.root / name for name in names], terminal, has_peers=False)
        recovery.announce_recovery_key(self.directory, terminal, shows_key=True)
        self.problems = self.keep()
        (node,) = node_places(self.directory)
        for server in node.servers:
            for name in node.drives:
                drive_guard(server, load_cluster(self.directory.etc), Fs()).problem(name)
        self.directory.cache(node.name).mkdir(parents=True, exist_ok=True)
        return output.getvalue()

    def keep(self):
        return DriveKeeper(self.directory).run_pass(PATIENCE_S)

    def change(self, text, without=""):
        """Changes the configuration while some drives are absent."""
        for name in without:
            self.move(name, f"{name}.away")
        (self.directory.etc / "note").write_text(text)
        assert self.keep() == []
        for name in without:
            self.move(f"{name}.away", name)

    def move(self, old, new):
        (self.root / new).parent.mkdir(exist_ok=True)
        (self.root / old).rename(self.root / new)

    def lose(self, backup=None):
        shutil.rmtree(self.directory.root)
        if backup:
            shutil.copytree(backup, self.directory.etc)

    def backup(self):
        return shutil.copytree(self.directory.etc, self.root / "backup")

    @property
    def note(self):
        return (self.directory.etc / "note").read_text()

    def places(self):
        (node,) = node_places(self.directory)
        return [str(path.resolve().relative_to(self.root)).removesuffix(f"/{LINKED_DATA}") for path in node.paths]


def files_in(folder):
    paths = [
        path
        for path in folder.rglob("*")
        if path.is_file() and path.suffix != ".lock" and not path.name.startswith(".generation")
    ]
    return {path.relative_to(folder): (path.read_bytes(), path.stat().st_mode) for path in paths}


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


def test_one_drive_restores_every_file_and_reveals_none(site):
    before = files_in(site.directory.etc)
    secrets = load_cluster(site.directory.etc).secrets
    site.lose()
    on_drive = b"".join(data for data, _ in files_in(site.root / "b").values())
    assert not any(word in on_drive for word in (secrets.prefix, secrets.suffix, b"admin", b"swift.conf"))
    assert "restored" in site.start("b", environ=site.key)
    assert files_in(site.directory.etc) == before and site.places() == ["a", "b", "c"]


@pytest.mark.long
def test_up_says_once_what_to_keep(site):
    assert site.key["OBJSTORE_RECOVERY_KEY"] in site.first_output
    assert site.start() == ""
    assert objstore("recovery-key", site.directory.root)[1].strip() == site.key["OBJSTORE_RECOVERY_KEY"]


@pytest.mark.long
@pytest.mark.parametrize("environ", [{}, {"OBJSTORE_RECOVERY_KEY": "AAAA"}], ids=["none", "wrong"])
def test_without_the_secret_nothing_is_changed(site, environ):
    site.lose()
    before = files_in(site.root)
    code, _, error = objstore("up", site.directory.root, "--drives", site.root / "a", site.root / "z", environ=environ)
    assert code == 78 and "OBJSTORE_RECOVERY_KEY" in error and "empty" not in error
    assert files_in(site.root) == before and sorted(path.name for path in site.root.iterdir()) == ["a", "b", "c"]


def test_a_root_password_is_neither_stored_nor_opens_the_copy(tmp_path):
    site = Site(tmp_path, environ=OWNER)
    assert "OBJSTORE_SECRET_KEY" not in site.first_output
    assert not any(b"short" in data for data, _ in files_in(tmp_path).values())
    assert list(read_copy(tmp_path / "a" / LINKED_DATA).keys) == ["recovery"]
    code, _, error = objstore("up", site.directory.root)
    assert code == 78 and "OBJSTORE_ACCESS_KEY and OBJSTORE_SECRET_KEY" in error
    site.lose()
    with pytest.raises(CommandError, match="Set OBJSTORE_RECOVERY_KEY, as"):
        site.start("a", environ=OWNER)


@pytest.mark.parametrize("name", ["dir", "new"])
def test_a_new_secret_key_still_needs_an_access_key(site, name):
    code, _, error = objstore("up", site.root / name, environ={"OBJSTORE_SECRET_KEY": "another secret"})
    assert code == 78 and "OBJSTORE_ACCESS_KEY is not; set both" in error and not (site.root / "new").exists()


@pytest.mark.sampled
@pytest.mark.parametrize(("secret", "count"), [(OWNER["OBJSTORE_SECRET_KEY"], 0), ("a failed guess", 1)])
def test_other_keys_of_the_owner_are_reported(tmp_path, secret, count):
    site, warnings = Site(tmp_path, environ=OWNER), []
    pair = owner_key.chosen_pair(OWNER | {"OBJSTORE_SECRET_KEY": secret})
    owner_key.warn_if_other(site.directory, pair, warnings.append)
    assert len(warnings) == count


def test_the_generated_keys_of_the_owner_open_the_copy_and_stay_as_they_are(site):
    owner_key.store(site.directory, None, {}, needs_owner=True)
    site.keep()
    before, pair = files_in(site.directory.etc), pairs_of(site.directory, main_user(site.directory))[0]
    environ = {"OBJSTORE_ACCESS_KEY": pair.id, "OBJSTORE_SECRET_KEY": pair.secret}
    site.lose()
    site.start("a", environ=environ)
    owner_key.store(site.directory, owner_key.chosen_pair(environ), environ)
    assert files_in(site.directory.etc) == before


def test_a_replaced_secret_does_not_open_the_older_copy_of_an_absent_drive(site):
    site.move("a", "away")
    new = objstore("recovery-key", site.directory.root, "--new")[1]
    site.keep()
    site.lose()
    with pytest.raises(CommandError, match="do not open it"):
        site.start("away", "b", "c", environ=site.key)
    assert "restored" in site.start("away", "b", "c", environ={"OBJSTORE_RECOVERY_KEY": new})


def test_the_newest_intact_copy_wins_even_if_the_clock_went_back(site, monkeypatch):
    site.change("old")
    monkeypatch.setattr("time.time_ns", lambda: 1000)
    site.change("new", without="a")
    (site.root / "b" / LINKED_DATA / COPY_PATH).write_bytes(b"damaged")
    site.lose()
    assert "its copy is damaged" in site.start("a", "b", "c", environ=site.key)
    assert site.note == "new"
    assert len({read_copy(site.root / name / LINKED_DATA).header for name in "abc"}) == 1


@pytest.mark.long
def test_a_newer_copy_that_was_absent_during_the_recovery_is_kept_and_then_used(site):
    site.change("old")
    site.change("new", without="a")
    site.lose()
    for old, new in ("a", "moved"), ("b", "b.away"), ("c", "c.away"):
        site.move(old, new)
    site.start("moved", environ=site.key)
    assert site.note == "old"
    site.move("b.away", "b")
    assert "newer configuration" in site.keep()[0]
    site.start("moved", "b")
    assert site.note == "new" and site.places() == ["moved", "b", "c"]


def test_diverged_changes_are_reported_and_saved(site):
    site.change("old")
    site.change("missed", without="a")
    site.lose()
    for name in "bc":
        site.move(name, f"{name}.away")
    assert "not found: n1/b, n1/c" in (output := site.start("a", environ=site.key)) and "newer configuration" in output
    assert "not found: n1/b, n1/c" in site.start()
    site.change("since")
    site.move("b.away", "b")
    site.move("c.away", "c")
    assert "changes that this directory lacks" in site.keep()[0]
    assert "etc.diverged-" in site.start() and site.note == "since" and site.problems == []
    assert [path.read_text() for path in site.directory.root.glob("etc.diverged-*/note")] == ["missed"]
    assert site.start() == ""


@pytest.mark.sampled
@pytest.mark.parametrize("is_lost", [True, False])
@pytest.mark.parametrize("options", [(), ("--zone", "z1", "--ip", "127.0.0.1")], ids=["linked", "siblings"])
@pytest.mark.parametrize("places", [["x/a", "x/b", "x/c"], ["c", "y/z", "a"]], ids=["moved", "renamed"])
def test_drives_are_found_at_other_mount_points(tmp_path, monkeypatch, options, places, is_lost):
    monkeypatch.setattr(recovery, "_catch_up", lambda directory: "")
    block = PortBlock()
    site = Site(tmp_path, *options, "--agent-port", block.first, "--node-port", block.first + 1)
    block.release()
    for name in "abc":
        site.move(name, f"{name}.away")
    for name, place in zip("abc", places, strict=True):
        site.move(f"{name}.away", place)
    if is_lost:
        site.lose()
    site.start(*reversed(places), environ=site.key)
    assert site.places() == places and site.problems == []
    assert site.start() == "" and site.places() == places


@pytest.mark.long
def test_a_blank_path_takes_the_place_of_the_missing_drive_but_is_neither_written_nor_trusted(site):
    site.lose()
    shutil.rmtree(site.root / "b")
    (site.root / "new").mkdir()
    site.start("new", "c", "a", environ=site.key)
    assert site.places() == ["a", "new", "c"] and not any((site.root / "new").iterdir())
    state = SyncStateStore(site.directory.nodes / "n1", site.directory.cache("n1"), "objects", SystemClock())
    assert [state.has(name, "0") for name in "abc"] == [True, False, True]


def test_ambiguous_drives_are_refused(site, tmp_path):
    (tmp_path / "other").mkdir()
    Site(tmp_path / "other")
    site.lose()
    with pytest.raises(CommandError, match="different clusters"):
        site.start("a", "other/b", environ=site.key)
    shutil.copytree(site.root / "a", site.root / "clone")
    with pytest.raises(CommandError, match="are both the drive n1/a"):
        site.start("a", "clone", environ=site.key)


@pytest.mark.long
def test_a_named_clone_is_used_although_the_original_is_still_mounted(site):
    site.lose()
    shutil.copytree(site.root / "a", site.root / "clone")
    site.start("clone", "b", "c", environ=site.key)
    assert site.places() == ["clone", "b", "c"]


@pytest.mark.long
def test_a_backup_needs_no_option_and_no_secret(site):
    site.lose(site.backup())
    assert site.start() == ""
    assert site.places() == ["a", "b", "c"] and site.problems == []


@pytest.mark.sampled
@pytest.mark.parametrize("place", ["a new directory", "instead of etc", "over etc"])
def test_an_old_backup_yields_to_the_drives_but_a_rollback_does_not(site, place):
    site.change("old")
    backup = site.backup()
    site.change("new")
    if place != "over etc":
        shutil.rmtree(site.directory.etc if place == "instead of etc" else site.directory.root)
    shutil.copytree(backup, site.directory.etc, dirs_exist_ok=True)
    before = files_in(site.root / "a")
    site.keep()  # The node may be running while the backup is unpacked.
    assert files_in(site.root / "a") == before
    assert "older configuration" in site.start() and site.note == "new"
    (kept,) = site.directory.root.glob("etc.replaced-*")
    shutil.rmtree(site.directory.etc)
    kept.rename(site.directory.etc)
    assert site.start() == "" and site.note == "old"


def test_a_backup_of_an_earlier_release_needs_the_drives_to_be_named(site):
    backup = site.backup()
    (backup / RECORD_FILE).unlink()
    for path in backup / "drives.json", backup / "recovery.key", *site.root.glob(f"?/*/{COPY_PATH}"):
        path.unlink()
    site.lose(backup)
    with pytest.raises(CommandError, match="--drives"):
        site.start()
    assert "recovery key" in site.start("c", "a", "b")
    assert site.places() == ["a", "b", "c"] and read_copy(site.root / "a" / LINKED_DATA)


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["swift.conf", "keymaster.conf", "proxy-server.conf", "object.ring.gz", "recovery.key", "cluster.key", "n1"]
)
def test_a_partly_deleted_directory_is_not_copied(site, name):
    before = files_in(site.root / "a")
    (site.directory.etc / name).rename(site.root / "deleted")
    site.keep()
    assert files_in(site.root / "a") == before


def test_a_full_drive_keeps_its_copy_and_gets_the_next_when_it_has_space(site, monkeypatch):
    site.change("old")
    keeper, write = DriveKeeper(site.directory), Fs.write

    def write_unless_copy(fs, fd, data):
        if data.startswith(b"objstore-configuration"):
            raise OSError(errno.ENOSPC, "No space left on device")
        write(fs, fd, data)

    before = files_in(site.root / "a")
    (site.directory.etc / "note").write_text("new")
    with monkeypatch.context() as patch:
        patch.setattr(Fs, "write", write_unless_copy)
        assert ["No space left" in problem for problem in keeper.run_pass(PATIENCE_S)] == [True] * 3
    assert files_in(site.root / "a") == before
    assert keeper.run_pass(PATIENCE_S) == []
    site.lose()
    site.start("a", environ=site.key)
    assert site.note == "new"


@pytest.mark.sampled
@pytest.mark.parametrize(
    "words", [["b"], ["{b}"], ["b", "{b}", "--lost"], ["{b}", "{b}", "--yes"], ["b", "b"]], ids=str
)
def test_one_command_takes_a_new_directory_into_use_at_the_old_place(site, words):
    before = files_in(site.directory.etc)
    shutil.rmtree(site.root / "b" / LINKED_DATA)
    words = ["drive", "replace", site.directory.root, "n1", *(word.format(b=site.root / "b") for word in words)]
    assert objstore(*words, "--plan")[0] == 0 and not any((site.root / "b").iterdir())
    assert objstore(*words)[0] == 0
    state = SyncStateStore(site.directory.nodes / "n1", site.directory.cache("n1"), "objects", SystemClock())
    assert (site.directory.nodes / "n1" / "b").is_dir() and not state.has("b", "0")
    assert files_in(site.directory.etc) == before


@pytest.mark.long
def test_the_same_command_finds_a_drive_whose_link_was_lost(site):
    before = files_in(site.root / "b")
    (site.directory.nodes / "n1" / "b").unlink()
    assert objstore("drive", "replace", site.directory.root, "n1", "b")[0] == 0
    assert site.places() == ["a", "b", "c"] and files_in(site.root / "b") == before


def test_a_pass_that_overlaps_a_change_warns_of_nothing_and_the_next_one_copies(site, monkeypatch):
    keeper, note, check = DriveKeeper(site.directory), site.directory.etc / "note", drive_keeper._require_usable
    with monkeypatch.context() as patch:
        patch.setattr(drive_keeper, "_require_usable", lambda directory: (note.write_text("new"), check(directory)))
        assert keeper.run_pass(PATIENCE_S) == []
    assert keeper.run_pass(PATIENCE_S) == []
    site.lose()
    site.start("a", "b", "c", environ=site.key)
    assert site.note == "new"


def test_a_command_waits_for_drives_that_have_to_spin_up(site, monkeypatch):
    is_awake, read = threading.Event(), drive_copies.read_copy
    monkeypatch.setattr(drive_copies, "read_copy", lambda drive: is_awake.wait(PATIENCE_S) and read(drive))
    monkeypatch.setattr(drive_keeper, "_ATTEMPT_S", 0.05)
    monkeypatch.setattr(polling.time, "sleep", lambda _: is_awake.set())
    monkeypatch.setattr(drive_keeper, "CopyWriter", writer := Mock(wraps=drive_copies.CopyWriter))
    (site.directory.etc / "note").write_text("new")
    assert drive_keeper.copy_change(site.directory) == (True, [])
    assert writer.call_count == 1  # Another one would check all rings and run scrypt again.
    site.lose()
    site.start("a", "b", "c", environ=site.key)
    assert site.note == "new"


def test_a_writer_that_was_overtaken_leaves_the_later_copy(site):
    (site.directory.etc / "note").write_text("earlier")
    secrets = list(drive_keeper.directory_secrets(site.directory))
    late = drive_copies.CopyWriter(site.directory, drive_copies.EtcSnapshot.take(site.directory.etc), secrets, Fs())
    site.change("later")
    with pytest.raises(BeingChanged):
        late.write({site.root / "a/objstore-data": lambda: True}, PATIENCE_S)
    site.lose()
    site.start("a", environ=site.key)
    assert site.note == "later"
