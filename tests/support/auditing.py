"""Runs one pass of the object auditor over a directory of drives, in order and without rate limits."""

from objstore.backend.daemon.pass_ import EVERYTHING, PassReport
from objstore.core.policy import Policies, Policy
from objstore.object.passes.audit.daemon import ObjectAuditor
from objstore.object.passes.audit.settings import ObjectAuditorSettings
from objstore.runtime.disk.devices import Devices
from tests.support.objects import SECRETS

AT = 1_700_000_000.0
POLICIES = Policies([Policy(0, "gold", is_default=True), Policy(1, "tin")])
UNPACED = {"files_per_second": "0", "bytes_per_second": "0", "zero_byte_files_per_second": "1000000"}


def make_auditor(root, clock, fs=None, watchers=(), policies=POLICIES, power=None, **settings):
    """power: That of the ring. Without one, the auditor sees only files, in whatever partition they are."""
    found, problems = ObjectAuditorSettings.from_pairs(UNPACED | settings)
    assert not problems
    devices = Devices(root, mount_check=False)
    return ObjectAuditor(
        found,
        devices,
        policies,
        SECRETS,
        clock,
        fs=fs,
        watchers=watchers,
        shuffle=list.sort,
        part_power=lambda _: power,
    )


def audit(auditor, scope=EVERYTHING):
    """Runs one complete pass. Returns the summed counts and the recon entries."""
    total = {}
    jobs = list(auditor.jobs(scope))
    for job in jobs:
        for name, count in auditor.run(job).items():
            total[name] = total.get(name, 0) + count
    return total, auditor.finished(PassReport(AT, 1.5, len(jobs), total))
