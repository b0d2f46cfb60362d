"""Damage to a file in DIR/etc never replaces its copy on the drives, while every edit does. No server is started."""

import errno
import os
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from objstore.admin.section_file import SectionFile
from objstore.admin.site.identities import ConfigurationItem
from objstore.cli.terminal import CommandError
from objstore.cluster.etc_checksums import RECORD_FILE
from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.cluster.status.report import cluster_status
from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime.disk.fs import Fs
from tests.integration.cli.test_recovery import Site, files_in

NAMES = ("swift.conf", "proxy-server.conf", "recovery.key", "cluster.key", "object.builder", "object.ring.gz")


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


def damage(path, change=lambda data: data[:-2] + bytes([data[-2] ^ 1]) + data[-1:]):
    status = path.stat()
    path.write_bytes(change(path.read_bytes()))
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def without_users(data):
    return b"".join(line for line in data.splitlines(keepends=True) if not line.startswith(b"user_"))


def digests(site):
    return {read_copy(path.resolve()).header.digest for path in site.directory.nodes.glob("*/*")}


def reported(site):
    found = cluster_status(site.directory, {"processes": []}, probed="none").reasons
    return [each.text for each in found if each.what == "damaged-file"]


@pytest.mark.long_except("damaged-swift.conf", "missing-recovery.key")
@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("harm", [damage, Path.unlink], ids=["damaged", "missing"])
def test_a_start_restores_a_file_that_the_status_has_reported(site, harm, name):
    if (harm, name) == (Path.unlink, "proxy-server.conf"):
        pytest.skip("A node need not have a proxy.")
    path, before = site.directory.etc / name, (files_in(site.directory.etc), digests(site))
    harm(path)
    assert [text.partition(" is ")[0] for text in reported(site)] == [str(path)]
    assert f"{path} is " in (output := site.start(environ=site.key)) and "restored from the drives" in output
    assert (files_in(site.directory.etc), digests(site), reported(site)) == (*before, [])
    assert len(list(site.directory.root.glob(f"etc.damaged-*/{name}"))) == (harm is damage)


@pytest.mark.parametrize("name", ["options.json", "declared.json", "users.json", "config.json"])
def test_a_start_restores_a_missing_record_of_restrictions(site, name):
    (path := site.directory.etc / name).write_text("{}")
    site.keep()
    path.unlink()
    assert reported(site) == [f"{path} is missing"]
    assert "restored from the drives" in site.start(environ=site.key) and path.read_text() == "{}"


def test_a_running_node_restores_a_damaged_file_and_copies_the_edit_of_another(site):
    path, before = site.directory.etc / "proxy-server.conf", files_in(site.directory.etc)
    damage(path, without_users)
    (site.directory.etc / "note").write_text("edited")
    assert ["restored from the drives" in each for each in site.keep()] == [True]
    site.lose()
    site.start("a", environ=site.key)
    assert (path.read_bytes(), site.note) == (before[Path(path.name)][0], "edited")


def test_a_start_without_an_intact_copy_names_the_file_and_the_way_on(site):
    path = site.directory.etc / "proxy-server.conf"
    damage(path, lambda data: data + b"\n")
    for drive in site.directory.nodes.glob("*/*"):
        (drive / COPY_PATH).unlink()
    with pytest.raises(CommandError, match=f"{path} is damaged.*delete .*{RECORD_FILE}"):
        site.start()
    assert site.keep() and not list(site.directory.nodes.glob(f"*/*/{COPY_PATH}"))
    (site.directory.etc / RECORD_FILE).unlink()
    assert (site.start(), site.problems, len(digests(site))) == ("", [], 1)


@pytest.mark.long_except("recovery.key")
@pytest.mark.parametrize("name", ["recovery.key", "object.builder", "swift.conf"])
def test_an_edit_that_is_invalid_is_not_copied(site, name):
    before = digests(site)
    (site.directory.etc / name).write_bytes(b"[half")
    assert [name in each for each in site.keep()] == [True]
    assert digests(site) == before


def test_edits_are_copied_even_if_a_tool_gives_all_files_one_time(site):
    note, seen = site.directory.etc / "note", [digests(site)]
    for text in ("first", "other"):
        (draft := site.root / "draft").write_text(text)
        os.utime(draft, (1, 1))
        draft.rename(note)
        assert site.keep() == []
        seen.append(digests(site))
    note.unlink()
    assert (site.keep(), digests(site)) == ([], seen[0]) and seen[0] != seen[1] != seen[2]


@pytest.mark.long
def test_damage_is_noticed_in_a_directory_that_was_copied_with_its_times(site):
    backup = site.backup()
    shutil.rmtree(site.directory.etc)
    backup.rename(site.directory.etc)
    assert reported(site) == []
    damage(site.directory.etc / "swift.conf")
    assert len(reported(site)) == 1


def test_neither_an_edit_nor_the_second_site_takes_over_a_damaged_file_of_users(site):
    path, users = site.directory.etc / "proxy-server.conf", ConfigurationItem(SimpleNamespace(directory=site.directory))
    before = users.read("users", {})
    assert any(name.startswith("tempauth.") for name in before)
    damage(path, without_users)
    with pytest.raises(OSError, match="is damaged"):
        users.read("users", before)
    with pytest.raises(OSError, match="is damaged"):
        SectionFile.of_filter(path, "tempauth", Fs()).insert("user_a_b", "c", None)
    site.keep()
    assert users.read("users", before) == before


def test_a_generation_that_cannot_be_read_is_written_again(site, monkeypatch):
    path, content, read_text = site.directory.root / ".generation", Fs.content, Path.read_text
    bad_inode = path.stat().st_ino

    def check(name):
        if Path(name) == path and path.stat().st_ino == bad_inode:
            raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(Fs, "content", lambda fs, name: check(name) or content(fs, name))
    monkeypatch.setattr(Path, "read_text", lambda name, **options: check(name) or read_text(name, **options))
    assert (site.start(), site.problems) == ("", [])
    assert path.read_text()
