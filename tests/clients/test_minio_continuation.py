"""What a takeover reports instead of dropping it, and OBJSTORE_IMPORT_MINIO=continue, on drives of a real MinIO."""

import os

import pytest

from objstore.runtime.disk.minio_drives import OWN_FOLDER
from tests.clients.test_import_identities import Store
from tests.clients.test_minio_takeover import ROOT, VARIABLE, container, in_process
from tests.support.importing import KEY, VERSIONING, history, ok, put_parts, put_setting
from tests.support.minio_drives import FOUR, Volume, content, flip, histories

pytestmark = [pytest.mark.cluster, pytest.mark.long]
__all__ = ["container"]
EXCLUDED = VERSIONING.format("Enabled").replace(
    "</Status>",
    "</Status><ExcludedPrefixes><Prefix>tmp/</Prefix></ExcludedPrefixes><ExcludeFolders>true</ExcludeFolders>",
)


def link(folder, target):
    folder.rename(target)
    folder.symlink_to(target)


def listed(volume):
    return (volume.drives[0] / OWN_FOLDER / "not-imported").read_text().splitlines()


def items(volume):
    return sorted(line.partition(": ")[0].partition(" (")[0] for line in listed(volume))


def other_versions(client):
    """Returns the rows of the bucket `versions`, except those of the keys that a continuation completes."""
    rows = client.get("/versions?versions").xml
    return [[each.text for each in row] for row in rows if row.findtext("Key") not in (None, "newest", "pruned")]


def test_links_are_imported_or_reported_and_so_are_the_other_omissions(container, tmp_path):
    volume = Volume(tmp_path / "minio", FOUR)
    with volume.served() as minio:
        for bucket in ("linked", "broken", "excluded"):
            ok(minio.put(f"/{bucket}"))
            ok(minio.put(f"/{bucket}/a", content(200_000)))
        ok(minio.put("/excluded/inner/a", b"behind a link"))
        put_setting(minio, "/excluded?versioning", EXCLUDED)
        ok(minio.ask("POST", "/linked/unfinished?uploads"))
        put_parts(minio, "/linked/parts", [b"only"])
        Store(minio.address, "root", tmp_path / "mc").mc("admin config set @ scanner speed=slow")
        served = histories(minio, buckets=("linked", "broken"))
    for drive in volume.drives:
        for name in ("linked", "broken", "excluded/inner"):
            link(drive / name, volume.folder / f"{drive.name}-{name.rpartition('/')[2]}")
        (volume.folder / f"{drive.name}-broken").rename(volume.folder / f"{drive.name}-away")
    code, _, error = in_process(volume, tmp_path, "true")
    assert code == 3 and "the 3 item(s) above" in error
    assert "excluded: setting versioning: MinIO keeps no versions of the prefix tmp/, keys that end with" in error
    assert "excluded/inner/: the keys in this folder cannot be listed (it is a symbolic link" in error
    assert "broken//: the keys in this folder cannot be listed (the bucket's folder is a symbolic link" in error
    assert "1 unfinished multipart upload(s)" in error and "mc admin config set are not copied (scanner)" in error
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "partial"}):
        assert history(container.client("root", KEY), "linked") == served["linked"]

    for drive in volume.drives:
        (volume.folder / f"{drive.name}-away").rename(volume.folder / f"{drive.name}-broken")
        (drive / "excluded/inner").unlink()
        (volume.folder / f"{drive.name}-inner").rename(drive / "excluded/inner")
    with container.running("server", volume.source, **ROOT, **{VARIABLE: "continue"}):
        root = container.client("root", KEY)
        assert histories(root, buckets=served) == served and root.get("/excluded/inner/a").body == b"behind a link"
    assert items(volume) == ["excluded"]


def test_a_continuation_adds_only_listed_items_where_no_client_has_been(container, tmp_path):
    volume = Volume(tmp_path / "minio")
    drive, plain = volume.drives[0], ("untouched", "replaced", "deleted", "a: b", "still-damaged")
    with volume.served() as minio:
        for bucket in ("plain", "versions", "whole", "taken", "dropped"):
            ok(minio.put(f"/{bucket}"))
            ok(minio.put(f"/{bucket}/imported", b"imported"))
        for key in plain:
            ok(minio.put(f"/plain/{key.replace(' ', '%20')}", b"from MinIO"))
        put_setting(minio, "/versions?versioning", VERSIONING.format("Enabled"))
        for key in ("newest", "oldest", "marked", "pruned"):
            for size_bytes in (200_000, 10) if key == "oldest" else (10, 200_000):
                ok(minio.put(f"/versions/{key}", content(size_bytes)))
        store = Store(minio.address, "root", tmp_path / "mc")
        for name in ("ann", "bob"):
            store.add_user(name, "readonly")
        store.add_key("root", "roots-key")
        served = histories(minio, buckets=("whole",))
    damaged = [drive / "plain" / key / "xl.meta" for key in plain] + list(drive.glob("versions/*/*/part.1"))
    damaged += [drive / f".minio.sys/buckets/{name}/.metadata.bin/xl.meta" for name in ("whole", "taken", "dropped")]
    for path in damaged:
        flip(path, 60)
    other_root = {"MINIO_ROOT_USER": "other", "MINIO_ROOT_PASSWORD": KEY}
    with container.running("server", volume.source, **other_root, **{VARIABLE: "partial"}):
        root = container.client("other", KEY)
        ok(root.put("/plain/replaced", b"from a client"))
        for target in ("/plain/deleted", "/plain/imported", "/versions/marked"):
            ok(root.delete(target))
        assert root.head("/versions/newest").status == 503
        version = root.get("/versions?versions&prefix=pruned").texts("Version/VersionId")[-1]
        ok(root.delete(f"/versions/pruned?versionId={version}"))
        ok(root.put("/taken"))
        ok(root.put("/dropped"))
        ok(root.delete("/dropped"))
        Store(container.address, "other", tmp_path / "new-mc").mc("admin user remove @ bob")
        before = history(root, "plain"), other_versions(root)
    for path in damaged:
        if "still-damaged" not in path.parts:
            flip(path, 60)

    ended = drive / OWN_FOLDER / "imported"
    ended_s, first = ended.stat().st_mtime, items(volume)
    os.utime(ended, (ended_s - 8 * 86_400,) * 2)
    with container.running("server", volume.source, **other_root, **{VARIABLE: "continue"}):
        root = container.client("other", KEY)
        assert (history(root, "plain"), other_versions(root)) == before
        assert "plain/untouched: the import is older than reclaim_age" in container.output
        # Its placeholder proves that no client has deleted this key.
        assert root.get("/versions/newest").body == content(200_000)
        assert root.get("/versions?versions&prefix=pruned").texts("Version/Size") == ["200000"]
        assert root.get("/versions/pruned").body == content(200_000)
        assert items(volume) == [each for each in first if each not in ("versions/newest", "versions/pruned")]
    os.utime(ended, (ended_s,) * 2)

    with container.running("server", volume.source, **ROOT, **{VARIABLE: "continue"}):
        root, store = container.client("root", KEY), Store(container.address, "root", None)
        bodies = {row["key"]: row["body"] for row in history(root, "plain")}
        assert bodies == dict.fromkeys(("untouched", "a: b"), hash(b"from MinIO")) | {
            "replaced": hash(b"from a client")
        }
        assert other_versions(root) == before[1]
        assert history(root, "whole") == served["whole"] and history(root, "taken") == []
        assert root.head("/dropped").status == 404
        readers = [name for name in ("ann", "bob", "roots-key") if store.reads(name, "/plain/untouched")]
        assert readers == ["ann", "roots-key"]
        assert "8 item(s) are still not imported" in container.output and "; complete" not in container.output
    left = ["dropped", "plain/deleted", "plain/replaced", "plain/still-damaged", "taken"]
    assert items(volume) == [*left, "versions/marked", *["versions/oldest"] * 2]
    assert ended.stat().st_mtime == pytest.approx(ended_s) and not list(ended.parent.glob("continued.db*"))


def test_a_continuation_leaves_no_older_version_current(container, tmp_path):
    volume = Volume(tmp_path / "minio")
    with volume.served(MINIO_KMS_SECRET_KEY="key:" + "A" * 43 + "=") as minio:
        ok(minio.put("/versions"))
        put_setting(minio, "/versions?versioning", VERSIONING.format("Enabled"))
        old = ok(minio.put("/versions/a", b"old")).headers["x-amz-version-id"]
        ok(minio.put("/versions/a", b"new", {"x-amz-server-side-encryption": "AES256"}))
    for mode in ("partial", "continue"):
        flip(volume.drives[0] / "versions/a/xl.meta", 60)
        with container.running("server", volume.source, **ROOT, **{VARIABLE: mode}):
            root = container.client("root", KEY)
            assert root.get("/versions/a").status == 404
            assert root.get(f"/versions/a?versionId={old}").status == (200 if mode == "continue" else 404)
    assert "versions/a" in items(volume)
