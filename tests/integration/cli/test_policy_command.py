"""objstore policy, and the erasure-coded policies of objstore init, on clusters that are not running."""

import json
import subprocess
import sys

import pytest

from objstore.admin import policies
from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.cluster.agent.admission import Applicant
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.founding import found_cluster
from objstore.cluster.local import policy_settings
from objstore.cluster.local.policy_state import new_policy
from objstore.cluster.policies.definition import PolicyDefinition
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.new_policy import create_policy
from objstore.cluster.setup.drives import prepare_drives
from objstore.cluster.setup.init import InitError, InitPlan, PolicyPlan
from objstore.cluster.trust import certificate
from objstore.core.disks import DriveDisks
from objstore.core.policy import ErasureScheme
from objstore.ring.formats.ring_file import load, save
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from tests.support.cluster import objstore
from tests.support.ring_holder import make_builder

WITHOUT_PYECLIB = "import sys; sys.modules['pyeclib'] = None; from objstore.cli.main import main; sys.exit(main())"


def init(root, *options):
    return objstore("init", root, "--port", 0, "--part-power", 4, *options)


def listed(root):
    return {each["name"]: each for each in json.loads(objstore("policy", "list", root, "--json")[1])}


@pytest.fixture(autouse=True)
def separate_disks(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(policies, "drive_disks", lambda path: DriveDisks("host", frozenset([str(path)])))
        yield patch


@pytest.fixture
def root(tmp_path):
    assert init(tmp_path / "c")[0] == 0
    return tmp_path / "c"


@pytest.mark.long
def test_init_creates_a_node_for_each_fragment_and_states_the_guarantees(tmp_path):
    code, output, _ = init(tmp_path, "--policy", "cold:4+2")
    assert code == 0 and "Writes tolerate: 1 failed drive or 1 failed node" in output and "(67%)" in output
    rings = {name: load(tmp_path / "etc" / f"{name}.ring.gz") for name in ("account", "container", "object")}
    assert [(ring.replica_count, ring.device_count) for ring in rings.values()] == [(4, 6), (4, 6), (6, 6)]
    assert listed(tmp_path)["cold"]["node_failures"] == {"data": 2, "reads": 2, "writes": 1}


def test_init_refuses_too_few_drives_and_creates_nothing(tmp_path):
    code, _, error = init(tmp_path, "--nodes", 4, "--policy", "cold:4+2")
    assert code == 78 and "needs 6 drives" in error and "is erasure coding 2+2" in error
    assert not ClusterDirectory(tmp_path).exists


def test_a_scheme_that_stops_writes_with_a_node_gets_a_warning(tmp_path):
    assert "Warning: a write needs every drive" in init(tmp_path, "--nodes", 3, "--policy", "cold:2+1")[1]


@pytest.mark.parametrize(("scheme", "databases"), [(ErasureScheme(3, 3), 6), (ErasureScheme(6, 2), None)], ids=str)
def test_peers_form_a_cluster_with_a_policy_on_the_drives_of_all(tmp_path, scheme, databases):
    directory, identity = ClusterDirectory(tmp_path / "c"), certificate.new()
    directory.root.mkdir()
    ports, drives = {"object": 6200, "container": 6201, "account": 6202}, {"d1": 100, "d2": 100}
    peers = [Applicant(f"{n:016x}", "", "", f"127.0.0.{n}", 6199, f"{n:064x}", ports, drives) for n in (1, 2, 3)]
    plan = InitPlan(part_power=4, policies=(PolicyPlan("cold", scheme.fragment_count, erasure=scheme),))
    own = prepare_drives([tmp_path / "drives" / name for name in drives], Fs())
    if databases is None:
        with pytest.raises(InitError, match=r"needs 8 drives.*is erasure coding 3\+3"):
            found_cluster(directory, plan, peers, identity, own, Fs())
    else:
        found_cluster(directory, plan, peers, identity, own, Fs())
        assert [load(directory.etc / f"{name}.ring.gz").replica_count for name in ("object", "account")] == [
            6,
            databases,
        ]


def test_a_policy_is_added_once_and_can_become_the_default(root):
    before = (root / "etc" / "swift.conf").read_text()
    assert "Reads tolerate:  2 failed drives" in objstore("policy", "add", root, "cold:2+2", "--plan")[1]
    assert objstore("policy", "add", root, "cold:2+2")[0] == 2
    assert (root / "etc" / "swift.conf").read_text() == before
    for _ in range(2):
        assert objstore("policy", "add", root, "cold:2+2", "--yes")[0] == 0
    assert objstore("policy", "default", root, "COLD")[0] == 0
    policies = load_cluster(root / "etc").policies
    assert (len(policies), policies.default.erasure) == (2, ErasureScheme(2, 2))
    # The databases still have three replicas, which the statement reflects until the automatic step has followed.
    assert listed(root)["cold"]["drive_failures"] == {"data": 2, "reads": 1, "writes": 1}
    coordinator = RingCoordinator(root / "etc")
    assert coordinator.following().has_more and coordinator.go_on(coordinator.version())
    assert listed(root)["cold"]["drive_failures"] == {"data": 2, "reads": 2, "writes": 1}


def test_an_interrupted_addition_is_hidden_from_clients_and_can_be_repeated(root):
    mark_stale(Fs(), root / "nodes" / "n2" / "d1")
    create_policy(root / "etc", RingCoordinator(root / "etc"), PolicyDefinition.parse("cold:2+2"), Fs())
    assert listed(root)["cold"]["is_deprecated"] and objstore("policy", "default", root, "cold")[0] == 1
    assert objstore("policy", "add", root, "cold:2+2", "--yes")[0] == 0
    assert (listed(root)["cold"]["index"], listed(root)["cold"]["is_deprecated"]) == (1, False)
    cache = ClusterDirectory(root).cache("n2")
    stores = [SyncStateStore(root / "nodes" / "n2", cache, name, SystemClock()) for name in ("objects", "objects-1")]
    assert [store.has("d1", "0") for store in stores] == [False, True]


@pytest.mark.parametrize(
    ("policy", "said"),
    [
        ("cold:4+2", "needs 6 drives"),
        ("cold", "expected a scheme"),
        ("cold:5", "expected 1 to 4"),
        ("cold:nan", "expected 1 to 4"),
        ("co_ld:2", "letters, digits and dashes"),
        ("Default:2+2", "exists and uses replicas"),
        ("default:2", "exists with other replicas"),
    ],
)
def test_a_refused_policy_changes_nothing(root, policy, said):
    before = {path: path.read_bytes() for path in (root / "etc").glob("*.*")}
    code, _, error = objstore("policy", "add", root, policy, "--yes")
    assert code == 1 and said in error
    assert {path: path.read_bytes() for path in (root / "etc").glob("*.*")} == before


@pytest.mark.parametrize(
    "sections", ["", "[storage-policy:0]\nname = gold", "[storage-policy:0]\nname: a\ndefault: no\n\n# b\n[x]\n"]
)
def test_the_only_policy_of_a_handwritten_file_stays_the_default(tmp_path, sections):
    path = tmp_path / "swift.conf"
    path.write_text(f"[swift-hash]\nswift_hash_path_suffix = s\n{sections}")
    new = new_policy(1, "cold", ErasureScheme(2, 2))
    path.write_text(policy_settings.with_pending_policy(path.read_text(), load_cluster(tmp_path).policies, new))
    path.write_text(policy_settings.with_offered_policy(path.read_text(), 1))
    policies = load_cluster(tmp_path).policies
    assert (policies.default.index, policies.by_index(1)) == (0, new)


def test_a_ring_without_a_replica_for_each_fragment_prevents_the_start(tmp_path):
    assert init(tmp_path, "--policy", "cold:2+2")[0] == 0
    save(make_builder(replicas=3).to_ring(), tmp_path / "etc" / "object.ring.gz")
    code, output, error = objstore("config", "check", tmp_path)
    assert code and "the ring has 3 replicas, but policy cold uses erasure coding 2+2 and needs 4" in output + error


@pytest.mark.long
@pytest.mark.parametrize("command", ["init", "up", "doctor", "policy"])
def test_a_missing_library_is_reported(tmp_path, command):
    if command != "init":
        assert init(tmp_path, *(["--policy", "cold:2+2"] * (command != "policy")))[0] == 0
    words = {"init": [tmp_path, "--policy", "cold:2+2"], "policy": ["add", tmp_path, "cold:2+2", "--yes"]}
    arguments = [sys.executable, "-c", WITHOUT_PYECLIB, command, *words.get(command, [tmp_path])]
    done = subprocess.run(arguments, capture_output=True, text=True, timeout=60)
    assert done.returncode and "erasure coding needs the package pyeclib" in done.stdout + done.stderr
    assert "Traceback" not in done.stderr


def test_folders_on_one_disk_tolerate_no_failure(root, separate_disks):
    separate_disks.undo()
    for words in ("list", root), ("recommend", root), ("add", root, "cold:2+2", "--plan"):
        output = objstore("policy", *words)[1]
        assert "Data survives:   no failure\n  Up to " in output and "failed drive" not in output
