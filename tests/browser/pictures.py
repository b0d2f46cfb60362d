"""Takes screenshots of the console's pages, for review after a change and for the documentation:

    python -m tests.browser.pictures FOLDER [PAGE ...]
    python -m tests.browser.pictures --doc

Each page is captured for a phone, a laptop and a large screen, and for the laptop also in dark mode, as
FOLDER/<page>-<width>-<light|dark>.png. PAGE selects pages. --doc updates the images of the README and doc/ in place.
Requires Chromium.
"""

import json
import math
import struct
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Collection
from pathlib import Path

from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.telemetry.request_history import MINUTES, RequestHistory
from objstore.http.wsgi.environ import ExchangeOutcome
from tests.browser.conftest import KEY, browser_programs
from tests.support.cluster import Cluster, until

SCREENS = ((360, 740), (1280, 800), (2560, 1300))
DOC = Path(__file__).parents[2] / "doc" / "pictures"
SHOWN = {"buckets": 700, "objects": 700, "overview": 780, "configuration": 760, "new-user": 760, "failed-drive": 800}
"""In DOC, each as <page>.png, and as high as what is on it."""
_FILES = {
    "photos/2026/harbour.png": 0,
    'photos/2026/<b>tags</b> & "quotes".txt': 12,
    "photos/قائمة الملفات.pdf": 48_000,
    "photos/notes.txt": 2_400,
    "photos/sunset.png": 0,
    "photos/" + "a very long name " * 14 + ".mov": 3_000_000,
    "backups/monday.tar": 9_000_000,
    "music/one.ogg": 700_000,
}


def main(folder: Path, wanted: Collection[str], take: Callable[[Person, Path, str], None]) -> None:  # noqa: F821
    """wanted: pages; none: all."""
    folder.mkdir(parents=True, exist_ok=True)
    chromium, chromedriver = browser_programs()
    from tests.browser.person import Person, started

    with tempfile.TemporaryDirectory() as scratch:
        cluster = Cluster(Path(scratch, "cluster"), nodes=3, replicas=3, has_console=True)
        cluster.add_user("studio:ann", KEY, ".admin", ".reseller_admin")
        for section, kind in (("container-updater", "container"), ("account-replicator", "account")):
            cluster.configure(section, "interval", 2, kind=kind)
        driver = started(chromium, chromedriver, Path(scratch, "profile"))
        try:
            _serve_a_day(cluster.directory.request_history)
            with cluster:
                _fill(cluster)
                person = Person(driver, Path(scratch, "downloads"))
                remaining = set(wanted)
                for page, go in _pages(cluster, person, Path(scratch)).items():
                    go()
                    # What was pressed last is not under the mouse any more.
                    driver.execute_cdp_cmd("Input.dispatchMouseEvent", {"type": "mouseMoved", "x": 0, "y": 0})
                    if not wanted or page in wanted:
                        take(person, folder, page)
                        person.fits(*SCREENS[1])
                        remaining.discard(page)
                        if wanted and not remaining:
                            break
        finally:
            driver.quit()


def _fill(cluster: Cluster) -> None:
    settings = {
        "photos": {"X-Versions-Enabled": "true", "X-Container-Meta-Quota-Bytes": str(50 << 30)},
        "backups": {"X-Versions-Enabled": "true"},
        "music": {"X-Container-Read": ".r:*,.rlistings"},
    }
    for container, headers in settings.items():
        cluster.request("PUT", f"/{container}", headers=headers, user="studio:ann")
    for name, size in _FILES.items():
        data = _png(640, 360) if name.endswith(".png") else b"A line of text, and another.\n" * (size // 29)
        cluster.request("PUT", f"/{name}", data, {"X-Object-Meta-Camera": "Pinhole"}, user="studio:ann")


def _serve_a_day(history: Path) -> None:
    """As it would have been: busy at noon, with a moment in which much went wrong."""
    counts, now_s = RequestCounts("proxy"), time.time() // 60 * 60 - 60 * MINUTES
    writer = RequestHistory(history, counts, lambda: now_s)
    for minute in range(MINUTES):
        busy = 1.6 + math.sin(2 * math.pi * (now_s % 86_400 / 86_400 - 0.25)) + 0.2 * math.sin(minute / 50)
        for request in range(int(60 * busy)):
            is_wrong = 700 < minute < 740 and request % 3 == 0
            status = 503 if is_wrong else 404 if request % 17 == 0 else 200
            elapsed_s = 0.002 * (1 + request % 5) * busy + (
                0.4 if is_wrong else 0.03 * busy if request % 50 == 7 else 0
            )
            counts.observe("GET", "s3", ExchangeOutcome(status, 2000 * request, 90_000, elapsed_s, 0.001, True))
        now_s += 60
        writer.add(counts.totals())


def _pages(cluster: Cluster, person: Person, scratch: Path) -> dict[str, Callable[[], None]]:  # noqa: F821
    """By name: how one gets there from the one before."""

    def uploads() -> None:
        person.runs("document.querySelectorAll('dialog').forEach((each) => each.close())")
        for name in ("notes.txt", "new.txt"):
            (scratch / name).write_text("text")
        person.chooses([scratch / "notes.txt", scratch / "new.txt"])
        person.sees("Already exists.")

    def buckets() -> None:
        person.logs_in("studio:ann", KEY)
        until(lambda: cluster.objstore("status", cluster.directory.root)[0] == 0, "the cluster is healthy")
        person.reloads()
        for text in ("Quota 50 GiB", "Public", "Overview", "3 buckets"):
            person.sees(text)

    def objects() -> None:
        person.follows("photos")
        until(lambda: "sunset.png" in person.names(), "objects are listed")
        person.sees_no("so far")

    def selection() -> None:
        for name in ("2026/", "notes.txt"):
            person.ticks(f"Select {name}")
        person.sees("2 items selected")

    def settings() -> None:
        person.presses("Clear the selection")
        person.presses("Settings")
        person.sees("No policy")
        person.sees_no("Loading")

    def policy() -> None:
        person.presses("Edit policy")
        person.chooses_option("Add an example statement", "Anyone may download")

    def public() -> None:
        person.presses("Cancel")
        person.presses("Edit public access")
        person.chooses_option("Access without a login", "Anyone can download objects")
        person.sees("--public read")

    def encryption() -> None:
        person.presses("Cancel")
        person.presses("Edit encryption")
        person.chooses_option("Encryption", "A named key (SSE-KMS)")
        person.sees("--encryption kms:")

    def object_lock() -> None:
        person.presses("Cancel")
        person.presses("Edit object lock")
        person.ticks("Enable object lock")
        person.chooses_option("Default retention", "Compliance: nobody can lift it")
        person.sees("--lock compliance:30d")

    def website() -> None:
        person.presses("Cancel")
        person.presses("Edit website")
        person.chooses_option("Website", "Serve the bucket's objects")
        person.presses("Add a redirect")

    def object_() -> None:
        person.presses("Cancel")
        person.presses("Close")
        person.presses("sunset.png")
        until(lambda: person.runs("return (document.querySelector('dialog img') || {}).naturalWidth > 0"), "a picture")

    def share() -> None:
        person.presses("Share")
        until(lambda: person.runs("return document.querySelector('dialog svg[role=img]') !== null"), "a link")

    def access() -> None:
        person.presses("Close")
        person.presses("Access")
        person.types("User, as account:user", "family:bob")
        person.sees("family:bob may:")

    def tags() -> None:
        person.presses("Close")
        person.presses("Tags")
        for key, value in (("project", "moon"), ("owner", "ann")):
            person.presses("Add a tag")
            person.runs(
                "const fields = document.querySelectorAll('.tags li:last-child input');"
                "[...fields].forEach((field, at) => { field.value = arguments[at] });"
                "fields[0].dispatchEvent(new Event('input', { bubbles: true }))",
                key,
                value,
            )
        person.sees("project=moon owner=ann")

    def versions() -> None:
        person.presses("Cancel uploads and close")
        for width in (320, 640):
            cluster.request("PUT", "/photos/sunset.png", _png(width, 360), user="studio:ann")
        person.presses("sunset.png")
        person.sees("Earlier versions")

    def version() -> None:
        person.presses_first("Preview the version of")
        until(lambda: person.runs("return document.querySelectorAll('dialog img').length == 2"), "a picture")

    def deletion() -> None:
        person.runs("document.querySelectorAll('dialog').forEach((each) => each.close())")
        cluster.request("POST", "/photos", headers={"X-Versions-Trash-Days": "7"}, user="studio:ann")
        person.presses("Delete notes.txt")
        person.sees("moved to the trash")

    def trash() -> None:
        person.presses("Cancel")
        for name in ("2026/old.txt", "drafts/a.txt", "drafts/b.txt", "list.txt"):
            cluster.request("PUT", f"/photos/{name}", b"text", user="studio:ann")
            cluster.request("DELETE", f"/photos/{name}", user="studio:ann")
        person.ticks("Show deleted objects")
        person.sees("3 deleted items")

    def trash_selection() -> None:
        for name in ("drafts/", "list.txt"):
            person.ticks(f"Select {name}")

    def restore() -> None:
        person.presses("Restore the selection")
        person.sees("Bring back 3 objects")

    def overview() -> None:
        person.presses("Cancel")
        person.presses("Clear the selection")
        person.ticks("Show deleted objects")
        person.follows("Overview")
        for text in ("in 3 buckets", "Throughput", "d1"):
            person.sees(text)
        person.sees("MiB in 3 buckets")

    def cluster_() -> None:
        person.follows("Status")
        person.sees(" free of ")

    def drive() -> None:
        person.presses("Drive n1/d1")

    def plan() -> None:
        person.presses("Close")
        person.presses("Add a drive to n1")
        person.types("New drive", "d2")
        person.presses("Show the plan")
        person.sees("Add this drive?")

    def requests() -> None:
        person.presses("Cancel")
        person.follows("Requests")
        person.sees("Hourly totals")

    def rings() -> None:
        person.follows("Rings")
        person.sees("Dispersion")

    def follows(link: str, text: str) -> Callable[[], None]:
        return lambda: (person.follows(link), person.sees(text))

    def check() -> None:
        person.follows("Check")
        person.presses("Start a check")
        person.presses("Start")
        person.sees("Largest buckets")

    def activity() -> None:
        person.follows("Activity")
        until(lambda: cluster.request("GET", "/photos/notes.txt", user="studio:ann") and "notes" in person.page(), "it")

    def configuration() -> None:
        person.presses("Cancel")
        person.follows("Configuration")
        person.sees("Region")

    def setting() -> None:
        person.presses("Change Priority on a busy node")
        person.chooses_option("Value", "repair")
        person.sees("objstore.prefer=repair")

    def all_settings() -> None:
        person.presses("Apply")
        person.sees_no("Change setting")
        person.presses("All settings")
        person.sees("Unset")

    def failed_drive() -> None:
        until(lambda: cluster.objstore("status", cluster.directory.root)[0] == 0, "the servers have reloaded")
        cluster.device_path("n2").rename(scratch / "pulled")
        # The picture shows an example, and not the disk of whoever takes it.
        disk = {"device": "/dev/sdb", "model": "WDC WD40EFRX", "serial": "WD-WCC7K123456"}
        record = {"d1": {"mount_point": "/mnt/disk2", "disks": [disk]}}
        (cluster.directory.cache("n2") / "hardware.recon").write_text(json.dumps(record))
        person.follows("Status")
        person.sees("WDC WD40EFRX")

    def menu() -> None:
        person.presses("Close")
        person.fits(*SCREENS[0])
        person.presses("Menu")

    def bucket_actions() -> None:
        person.follows("Buckets")
        person.follows("photos")
        person.fits(*SCREENS[0])
        person.presses("More actions")
        person.sees("Show deleted objects")

    def users() -> None:
        person.follows("Users")
        until(lambda: "studio:ann" in person.names(), "users are listed")

    def user() -> None:
        person.presses("studio:ann")
        person.sees("Revoke")

    def new_user() -> None:
        person.presses("Close")
        person.presses("New user")
        person.types("Name", "bob")
        person.types("Bucket 1", "photos")
        person.sees("--read photos")

    def access_of_user() -> None:
        person.presses("Close")
        person.presses("studio:ann")
        person.presses("Access")
        person.types("Bucket or object", "photos/notes.txt")
        person.hits("TAB")
        person.sees("administers all accounts")

    def removal() -> None:
        person.presses("Close")
        person.follows("objstore")
        person.presses("Delete photos")
        person.sees("Type or paste its name")

    return {
        "login": lambda: person.opens(cluster.console_url),
        "buckets": buckets,
        "objects": objects,
        "selection": selection,
        "settings": settings,
        "policy": policy,
        "public": public,
        "encryption": encryption,
        "object-lock": object_lock,
        "website": website,
        "object": object_,
        "share": share,
        "access": access,
        "tags": tags,
        "uploads": uploads,
        "versions": versions,
        "version": version,
        "deletion": deletion,
        "trash": trash,
        "trash-selection": trash_selection,
        "restore": restore,
        "overview": overview,
        "cluster": cluster_,
        "drive": drive,
        "plan": plan,
        "requests": requests,
        "rings": rings,
        "usage": follows("Usage", "studio/photos"),
        "check": check,
        "activity": activity,
        "logs": follows("Logs", "GET studio/photos/notes.txt"),
        "site": follows("Second site", "Add a standby"),
        "replication": follows("Replication", "There are no targets"),
        "users": users,
        "user": user,
        "new-user": new_user,
        "access-of-user": access_of_user,
        "removal": removal,
        "configuration": configuration,
        "setting": setting,
        "all-settings": all_settings,
        "failed-drive": failed_drive,
        "failed-drive-dialog": lambda: person.presses("Drive n2/d1"),
        "menu": menu,
        "bucket-actions": bucket_actions,
    }


def _for_doc(person: Person, folder: Path, page: str) -> None:  # noqa: F821
    person.fits(1280, SHOWN[page])
    person.driver.save_screenshot(str(folder / f"{page}.png"))


def _on_all_screens(person: Person, folder: Path, page: str) -> None:  # noqa: F821
    for (width, height), scheme in (*((screen, "light") for screen in SCREENS), (SCREENS[1], "dark")):
        person.fits(width, height, is_dark=scheme == "dark")
        person.driver.save_screenshot(str(folder / f"{page}-{width}-{scheme}.png"))


def _png(width: int, height: int) -> bytes:
    """A picture with every colour between a few."""

    def chunk(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    rows = (
        b"\0" + bytes(value for x in range(width) for value in (x * 255 // width, y * 255 // height, 160))
        for y in range(height)
    )
    head = struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
    body = chunk(b"IHDR", head) + chunk(b"IDAT", zlib.compress(b"".join(rows))) + chunk(b"IEND", b"")
    return b"\x89PNG\r\n\x1a\n" + body


if __name__ == "__main__":
    if sys.argv[1:] == ["--doc"]:
        main(DOC, SHOWN, _for_doc)
    else:
        main(Path(sys.argv[1]), sys.argv[2:], _on_all_screens)
