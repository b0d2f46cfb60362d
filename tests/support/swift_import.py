"""The scenario for `objstore import` from a Swift store, which objstore and OpenStack Swift both serve as."""

import time
from urllib.parse import quote

from tests.support.cluster import until

_SHOWN = ("content-type", "etag", "x-delete-at", "x-object-manifest", "x-static-large-object", "x-symlink-target")


def _created(answer):
    assert answer.status in (201, 202, 204), answer


def contents(user, container, *, shows_links=True):
    """Returns what a client can see of the current objects. Without `shows_links`, it follows all links."""
    found = {}
    for name in user.names(quote(container)):
        got, link = user.get(container, name), user.head(container, name, query="symlink=get" * shows_links)
        headers = {key: value for key, value in link.headers.items() if key in _SHOWN or "-meta-" in key}
        # A version that was restored is copied again, and gets a new id.
        headers["x-symlink-target"] = headers.get("x-symlink-target", "").partition("?version-id")[0]
        found[name] = got.status, got.body, headers
    return found


def _assert_equal(old, new, containers, has_same_format):
    for container in containers:
        shows_links = has_same_format or container != "kept"  # Only Swift's format has a link to the current version.
        wanted, found = (contents(user, container, shows_links=shows_links) for user in (old, new))
        assert found.keys() == wanted.keys(), (container, list(found), list(wanted))
        for name in wanted:
            assert found[name] == wanted[name], (container, name, found[name][::2], wanted[name][::2])


def versions(user, container):
    rows = user.get(container, query="versions&format=json").json
    return [
        (row["name"], row["version_id"], row["is_latest"], row.get("slo_etag", row["hash"]), row["bytes"])
        for row in rows
    ]


def check_import(old, new, run, *, has_same_format=True):
    """old, new: users of tests/functional/api.py. run: an Importer. has_same_format: That of their versions."""
    settings = {"X-Container-Meta-Color": "rot ☃", "X-Container-Read": ".r:*", "X-Container-Meta-Quota-Count": "99"}
    _created(old.put("a%20%C3%BC", headers=settings))
    _created(old.put("z"))
    _created(old.put("kept", headers={"X-Versions-Enabled": "true"}))
    metadata = {
        "Content-Type": "text/x-tale",
        "X-Object-Meta-Word": "grün",
        "X-Delete-At": str(int(time.time()) + 9000),
    }
    _created(old.put("a ü", "plain ½", body=b"x" * 200_000, headers=metadata))
    for number in range(3):
        _created(old.put("z", f"part/{number}", body=b"%d" % number * 1000))
    _created(
        old.put_manifest("a%20%C3%BC/slo", [{"path": "/z/part/0"}, {"path": "/z/part/1", "range": "0-9"}], metadata)
    )
    _created(old.put_manifest("a%20%C3%BC/nested", [{"path": "/a ü/slo"}, {"path": "/z/part/2"}]))
    _created(old.put("a ü", "dlo", headers={"X-Object-Manifest": "z/part/"}))
    _created(old.put("a ü", "link", headers={"X-Symlink-Target": "z/part/0"}))
    static = {"X-Symlink-Target": "z/part/1", "X-Symlink-Target-Etag": old.head("z", "part/1").headers["etag"]}
    _created(old.put("a ü", "static", headers=static))
    ids = [old.put("kept", "key", body=body).headers["x-object-version-id"] for body in (b"1", b"2", b"3")]
    _created(old.put("kept", "gone", body=b"1"))
    _created(old.delete("kept", "gone"))
    _created(old.put_manifest("kept/slo", [{"path": "/z/part/0"}]))
    until(lambda: len(versions(old, "kept")) == 6, "the source lists all versions")
    containers = ("a ü", "kept", "z")

    predicted, result = run("a ü", "--dry-run", code=3), run("a ü", code=3)
    assert "import the container with its segments too" in result["reasons"][0]
    assert [each.split(":")[0] for each in predicted["reasons"]] == [each.split(":")[0] for each in result["reasons"]]
    assert run(*containers, "--dry-run") == {"copied": 12, "unchanged": 3, "dry_run": True}
    assert run(*containers) == {"copied": 12, "unchanged": 3}
    _assert_equal(old, new, containers, has_same_format)
    assert versions(new, "kept") == versions(old, "kept"), (versions(new, "kept"), versions(old, "kept"))
    assert new.head("z", "part/0").headers["x-timestamp"] == old.head("z", "part/0").headers["x-timestamp"]
    shown = new.head("a%20%C3%BC").headers
    assert (shown["x-container-meta-color"], shown["x-container-read"]) == ("rot ☃", ".r:*")
    assert "x-container-meta-quota-count" not in shown
    assert run(*containers) == {"unchanged": 15}

    _created(old.post("a ü", "plain ½", headers={"X-Object-Meta-Word": "blau"}))
    _created(old.post("a ü", "slo", headers={"X-Object-Meta-Word": "blau"}))
    _created(old.post("kept", "slo", headers={"X-Object-Meta-Word": "blau"}))
    _created(old.post("a%20%C3%BC", headers={"X-Remove-Container-Meta-Color": "x"}))
    for name in ("nested", "dlo", "link", "static"):
        _created(old.delete("a ü", name))
    _created(old.put("kept", "key", query=f"version-id={ids[0]}"))
    _created(old.delete("kept", "key", query=f"version-id={ids[2]}"))
    _created(old.put("kept", "expired", body=b"1"))
    _created(old.delete("kept", "expired", query="version-id=null"))
    run(*containers, "--final")
    _assert_equal(old, new, containers, has_same_format)
    shown = new.head("a%20%C3%BC").headers
    assert shown["x-container-meta-quota-count"] == "99" and "x-container-meta-color" not in shown
