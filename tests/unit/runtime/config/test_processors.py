"""runtime/config/processors.py: the cores that a process may use."""

import os
import subprocess
import sys

import pytest

from objstore.runtime.config.processors import usable_cores

V2 = "30 25 0:26 {root} {top} rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
V1 = (
    "31 25 0:27 / {top}/cpuset rw - cgroup cgroup rw,cpuset\n"
    "32 25 0:28 {root} {top} rw shared:9 master:2 - cgroup cgroup rw,cpu,cpuacct\n"
)
IN_V1 = "3:cpuset:/other\n2:cpu,cpuacct:/a/b\n0::/\n"
QUOTA, PERIOD = "cpu.cfs_quota_us", "cpu.cfs_period_us"
CASES = {
    "v2, no quota": (V2, "/", "0::/a/b\n", {"a/b/cpu.max": "max 100000"}, 64),
    "v2, a container": (V2, "/", "0::/\n", {"cpu.max": "200000 100000"}, 2),
    "v2, a fraction": (V2, "/", "0::/\n", {"cpu.max": "10000 100000"}, 1),
    "v2, rounded up": (V2, "/", "0::/\n", {"cpu.max": "125000 50000"}, 3),
    "v2, of a parent": (V2, "/", "0::/a/b\n", {"a/cpu.max": "300000 100000", "a/b/cpu.max": "800000 100000"}, 3),
    "v2, of a sibling": (V2, "/", "0::/a/b\n", {"a/c/cpu.max": "100000 100000"}, 64),
    "v2, above the mask": (V2, "/", "0::/\n", {"cpu.max": "9900000 100000"}, 64),
    "v2, outside the namespace": (V2, "/", "0::/../b\n", {"cpu.max": "100000 100000"}, 64),
    "v2, a colon in the name": (V2, "/", "0::/a:b\n", {"a:b/cpu.max": "100000 100000"}, 1),
    "v2, garbage": (V2, "/", "0::/\n", {"cpu.max": "1 0"}, 64),
    "v1, no quota": (V1, "/", IN_V1, {f"a/b/{QUOTA}": "-1", f"a/b/{PERIOD}": "100000"}, 64),
    "v1, of a parent": (V1, "/", IN_V1, {f"a/{QUOTA}": "400000", f"a/{PERIOD}": "100000"}, 4),
    "v1, a container": (V1, "/a/b", IN_V1, {QUOTA: "150000", PERIOD: "100000"}, 2),
    "v1, another part is mounted": (V1, "/c", IN_V1, {QUOTA: "100000", PERIOD: "100000"}, 64),
    "no cgroups": ("", "/", "", {}, 64),
}


@pytest.mark.parametrize(("mounts", "root", "groups", "files", "cores"), CASES.values(), ids=CASES)
def test_the_lowest_quota_limits_the_cores(tmp_path, monkeypatch, mounts, root, groups, files, cores):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: set(range(64)))
    top = tmp_path / "the cgroups"
    (tmp_path / "mountinfo").write_text(mounts.format(root=root, top=str(top).replace(" ", r"\040")))
    (tmp_path / "cgroup").write_text(groups)
    for name, text in files.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(f"{text}\n")
    assert usable_cores(tmp_path) == cores


def test_without_proc_the_affinity_mask_decides(tmp_path):
    assert usable_cores(tmp_path) == len(os.sched_getaffinity(0))


def test_auto_is_one_worker_on_one_allowed_core():
    code = "from objstore.runtime.config.server import ServerSettings as S; "
    code += "print(S.from_pairs({'workers': 'auto'})[0].workers)"
    command = ["taskset", "-c", str(min(os.sched_getaffinity(0))), sys.executable, "-c", code]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "1\n"
