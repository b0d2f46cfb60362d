"""Creates, opens and compares the cluster directories of earlier releases (tests/vectors/directories).

    python -m tests.promises.directories COMMIT       writes COMMIT.tar.xz and COMMIT.jsonl
    python -m tests.promises.directories COMMIT --erasure-coded       the same for a small cluster with the scheme 2+2
    python -m tests.promises.directories COMMIT --features            the same with the features of S3 (features.py)

That release creates and fills a cluster (everything.py), all its processes are killed, and the directory is packed. The
release then reopens the directory. Its responses after the daemons have converged are the reference for later releases.
"""

import re
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from urllib.parse import unquote

from objstore.cluster.local.servers import read_servers
from objstore.runtime.config.cluster import PACKED_MODULE, load_cluster
from tests.promises import answers, everything, features, releases
from tests.promises.answers import Question, Reply
from tests.support import encryption, ports
from tests.support.cluster import PATIENCE_S, Cluster, until
from tests.support.healing import OneDirectory

KEPT = Path(__file__).parents[1] / "vectors" / "directories"
_REMOVED_FORMS = ("forms/deleted%20file", "forms/file,%20then%20deleted")
_PORT, _NODE_PORT = 17320, 17330
"""Of the block that tests/support/ports.py leaves to directories."""


def unpack(name: str, target: Path) -> Path:
    """The directory of a release, below target."""
    (archive,) = KEPT.glob(f"{name}.tar.*")
    command = ["tar", "--xattrs", "--xattrs-include=user.*", "-xf", archive, "-C", target]
    subprocess.run(command, check=True, timeout=PATIENCE_S)
    return target / "cluster"


def recorded(name: str) -> list[tuple[Question, Reply]]:
    """Earlier releases left versions out of the sizes in an account's listing. A container's HEAD had the right one."""
    found = answers.read((KEPT / f"{name}.jsonl").read_text())
    sizes = {unquote(asked.target): reply.headers.get("x-container-bytes-used") for asked, reply in found}
    for asked, reply in found:
        if re.fullmatch(r"/v1/[^/]+\?format=json", asked.target):
            for row in reply.body or ():
                row["bytes"] = int(sizes.get(f"{asked.target.partition('?')[0]}/{row['name']}") or row["bytes"])
    return answers.in_native_format(found)


def make(program: Path, name: str, work: Path) -> None:
    """program: the umbrella command of a release. work: an empty directory for the time being."""
    cluster = Cluster(work / "cluster", program=(program,))

    def objstore(command: str, *words: object) -> None:
        code, _, error = cluster.objstore(*command.split(), cluster.directory.root, *words)
        assert code == 0, error

    size = ("--nodes", 3, "--part-power", 2, "--proxy-workers", 1, "--policy", "gold:2", "--policy", "silver:1")
    objstore("init", "--port", _PORT, "--node-port", _NODE_PORT, "--replicas", 2, *size)
    objstore("user add", "boss:boss", "--key", "boss", "--group", ".reseller_admin")
    objstore("user add", "gone:gone", "--key", "gone")
    objstore("user add", "guest:reader", "--key", "reader", "--no-groups")
    for kind, section, key, value in everything.SETTINGS:
        cluster.configure(section, key, value, kind=kind)
    realms = everything.REALMS.format(*cluster.address)
    (cluster.directory.etc / "container-sync-realms.conf").write_text(realms)
    # With two replicas, strong consistency would refuse the writes that are made while a node is down.
    cluster.configure_cluster("objstore", "consistency", "available")
    packs = PACKED_MODULE in cluster.directory.swift_conf.read_text()
    if packs:
        cluster.use_engine("")
    with cluster:
        if packs:
            everything.fill_as_files(cluster)
            cluster.stop()
            cluster.use_engine("egg:objstore#packed")
            cluster.start()
            everything.fill_both_forms(cluster)
        everything.fill(cluster)
        everything.fill_configured(cluster)
        cluster.stop()
        if packs:
            _rebuild_indexes(cluster)
        encryption.configure(cluster)
        cluster.start("--no-daemons")
        everything.leave_undone(cluster)
        cluster.crash()
        pack(work, KEPT / f"{name}.tar.xz")
        cluster.start()
        (KEPT / f"{name}.jsonl").write_text(answers.written(answers.settled(cluster, _questions)))


def make_erasure_coded(program: Path, name: str, work: Path) -> None:
    """Works like make(), for a cluster that has an erasure-coded policy on each engine."""
    cluster = Cluster(work / "cluster", program=(program,))
    size = ("--part-power", 2, "--proxy-workers", 1, "--policy", "packed:2+2:packed", "--policy", "files:2+2:files")
    code, _, error = cluster.objstore("init", cluster.directory.root, "--port", _PORT, "--node-port", _NODE_PORT, *size)
    assert code == 0, error
    for kind, section, key, value in everything.SETTINGS:
        if key == "interval":
            cluster.configure(section, key, value, kind=kind)

    def change(method: str, target: str, body: bytes | None = None, **headers: str) -> None:
        for container in ("packed", "files"):
            status = cluster.request(method, f"/{container}{target}", body, headers)[0]
            assert status < 300, (method, container, target, status)

    with closing(cluster):
        cluster.start("--no-daemons")
        for policy in ("packed", "files"):
            assert cluster.request("PUT", f"/{policy}", None, {"X-Storage-Policy": policy})[0] == 201
        for target in ("/overwritten", "/deleted", "/posted", "/overwritten without a node"):
            change("PUT", target, b"first")
        for target, body in (("/empty", b""), ("/overwritten", b"second"), ("/two segments", b"0123456789" * 110_000)):
            change("PUT", target, body)
        change("POST", "/posted", **{"X-Object-Meta-Color": "blue"})
        change("DELETE", "/deleted")
        assert cluster.request("PUT", "/files/only prepared", b"to be rolled forward")[0] == 201
        cluster.kill_node("n4")
        change("PUT", "/overwritten without a node", b"second")
        cluster.crash()
        hash_hex = load_cluster(cluster.directory.etc).secrets.hash_path("AUTH_admin", "files", "only prepared")
        for path in cluster.directory.nodes.glob(f"*/*/objects-1/*/*/{hash_hex}/*#d.data"):
            path.rename(path.with_name(path.name.replace("#d.", ".")))
        pack(work, KEPT / f"{name}.tar.xz")
        cluster.start()

        def questions(cluster: Cluster) -> list[Question]:
            return [
                *answers.questions(cluster),
                *(Question(f"/v1/AUTH_admin/{c}/deleted") for c in ("packed", "files")),
            ]

        (KEPT / f"{name}.jsonl").write_text(answers.written(answers.settled(cluster, questions)))


def make_features(program: Path, name: str, work: Path) -> None:
    """Works like make(), for a cluster with the defaults of a new one, a policy with 2+2, and the features of S3."""
    cluster = Cluster(work / "cluster", program=(program,))
    is_0_3, is_0_4, is_0_5 = (name.startswith(releases.COMMITS[release]) for release in ("0.3", "0.4", "0.5"))

    def objstore(command: str, *words: object) -> None:
        code, _, error = cluster.objstore(*command.split(), cluster.directory.root, *words)
        assert code == 0, error

    size = ("--nodes", 4, "--part-power", 2, "--proxy-workers", 1, "--policy", "standard:3", "--policy", "cold:2+2")
    objstore("init", "--port", _PORT, "--node-port", _NODE_PORT, *size)
    objstore("user add", features.USER, "--key", features.KEY)
    for setting in (*everything.SETTINGS, *features.SETTINGS[: 1 if is_0_3 else None]):
        cluster.configure(*setting[1:], kind=setting[0])
    if not is_0_3:
        cluster.configure_cluster("storage-policy:1", "storage_classes", "COLD")
    with cluster:
        account = features.Features(cluster)
        everything.fill(cluster)
        account.fill_0_3()
        account.fill_erasure_coded("cold")
        if not is_0_3:
            account.fill_0_4()
            account.fill_storage_class("COLD")
            features.eventually(lambda: features.is_sharded(cluster), "the bucket is sharded")
        if not (is_0_3 or is_0_4):
            account.fill_0_5()
        if not (is_0_3 or is_0_4 or is_0_5):
            account.fill_0_6()
        # An expired object stays in the listing until the expirer comes, and a later release would lack it.
        features.eventually(lambda: b"expired" not in cluster.request("GET", "/plain")[2].split(), "it has expired")
        cluster.stop()
        cluster.start("--no-daemons")
        cluster.kill_node("n4")
        for bucket in ("versions", "coded", "encrypted"):
            account.send("PUT", f"/{bucket}/written-while-a-node-was-down", b"one replica is missing")
        cluster.crash()
        pack(work, KEPT / f"{name}.tar.xz")
        cluster.start()
        settled = answers.settled(cluster, lambda cluster: [*answers.questions(cluster), *account.questions()])
        # An account's replicator can put an older count back, and the report that corrects it may take minutes.
        kept = [each for each in settled if each[0].target.partition("?")[0] != "/v1/AUTH_admin"]
        (KEPT / f"{name}.jsonl").write_text(answers.written(kept))


def _rebuild_indexes(cluster: Cluster) -> None:
    """Makes the indexes of a stopped cluster cover all records so far. Later records are then only in the logs."""
    logs = list(cluster.directory.nodes.glob("*/*/objects*/packed"))
    for index in [index for log in logs for index in log.glob("index-*")]:
        index.unlink()
    cluster.start()
    until(lambda: all(any(log.glob("index-*.db")) for log in logs), "the replicators have begun the rebuilds")
    OneDirectory(cluster).disks().objects(reads_bodies=False)  # This waits until every index can be read.
    cluster.stop()


def pack(work: Path, archive: Path) -> None:
    of_the_run = [f"--exclude=cluster/{name}" for name in ("log", "run", "output")]
    command = [
        "tar",
        "--xattrs",
        "--xattrs-include=user.*",
        "--sparse",
        "--sort=name",
        *of_the_run,
        "-cJf",
        archive,
        "-C",
        work,
    ]
    subprocess.run([*command, "cluster"], check=True, timeout=PATIENCE_S)


def _questions(cluster: Cluster) -> list[Question]:
    found = list(answers.questions(cluster))
    account = "/v1/AUTH_admin"
    for user in ("", "guest:reader"):
        found += [Question(f"{account}{path}", user=user) for path in ("", "/site", "/site/index.html", "/plain/empty")]
    removed = ("plain/deleted", "plain/expired", "dropped", "versions/removed", *_REMOVED_FORMS)
    found += [Question(f"{account}/{name}") for name in removed]
    found.append(Question("/v1/AUTH_gone/gone/gone", user="gone:gone"))
    servers = {server.address[1] for server in read_servers(cluster.directory) if server.role == "object-server"}
    found += [Question("/recon/quarantined", user="", port=port) for port in sorted(servers)]
    sharding = everything.database(OneDirectory(cluster).disks(), "large")
    for place in sharding.homes:
        target = f"/{place.device}/{sharding.partition}/AUTH_admin/large"
        found.append(Question(target, user="", headers={"X-Backend-Record-Type": "shard"}, port=place.address[1]))
    found.append(answers.temporary_url(f"{account}/plain/empty", everything.TEMP_URL_KEY, everything.FAR_AWAY))
    return found


if __name__ == "__main__":
    commit, *options = sys.argv[1:]
    maker = {(): make, ("--erasure-coded",): make_erasure_coded, ("--features",): make_features}[tuple(options)]
    ending = "".join(option[1:] for option in options)
    with tempfile.TemporaryDirectory() as work:
        program = releases.installed(commit, Path(work, "checkout"), releases.system_python())
        with ports.directory_ports():
            maker(program, commit + ending, Path(work))
