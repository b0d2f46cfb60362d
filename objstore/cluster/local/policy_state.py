"""The steps that one directory takes when `objstore policy` changes the policies, directly or by an agent.

    check       verifies that the nodes could use a new policy, and changes nothing
    introduce   adds it to swift.conf as pending (policy_settings.py)
    offer       makes it available to clients
    default     does the same, and makes it the default
    classes     gives it exactly the storage classes of the step

Every step can be repeated. All except the first end with a reload.
"""

import json
from dataclasses import asdict, dataclass, replace

from objstore.backend.consistency.sync_state import SyncState, SyncStateStore
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.ini_editor import read_text
from objstore.cluster.local import policy_settings
from objstore.cluster.local.process_state import ProcessState, read_state, reload_with
from objstore.cluster.local.servers import recon_directories, scan_servers
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.core.policy import (
    CLASS_NAME,
    EC_TYPES,
    ERASURE_CODING,
    POLICY_NAME,
    REPLICATION,
    ErasureScheme,
    Policies,
    Policy,
)
from objstore.ring.formats.ring_file import load
from objstore.ring.lookup import partitions_of
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.erasure.library import unavailable_reason

CHECK, INTRODUCE, OFFER, DEFAULT, CLASSES = "check", "introduce", "offer", "default", "classes"
CLASSES_MAX = 30
"""The most storage classes that a step gives to one policy."""
_CLASSES_LENGTH_MAX = CLASSES_MAX * 65


class PolicyRefused(DomainError):
    """A policy cannot be added or changed."""


@dataclass(frozen=True, slots=True)
class PolicyStep:
    """A step for one policy. For CHECK, the policy's index is not known yet and is ignored."""

    step: str
    policy: Policy

    def to_json(self) -> bytes:
        scheme = self.policy.erasure
        fields = {"step": self.step, "index": self.policy.index, "name": self.policy.name}
        fields["classes"] = " ".join(self.policy.storage_classes)
        return json.dumps(fields if scheme is None else {**fields, "erasure": asdict(scheme)}).encode()


def policy_step_of(body: bytes) -> PolicyStep:
    """Parses the output of PolicyStep.to_json(). Raises BadFields."""
    fields = Fields.parse(body, "policy")
    step, name = fields.text("step"), fields.text("name")
    if step not in (CHECK, INTRODUCE, OFFER, DEFAULT, CLASSES) or not POLICY_NAME.fullmatch(name):
        raise BadFields(f"policy: cannot {step!r:.40} a policy {name!r:.80}")
    scheme = _scheme_of(fields.object("erasure")) if "erasure" in fields else None
    classes = tuple(fields.text("classes", _CLASSES_LENGTH_MAX).split())
    if not all(map(CLASS_NAME.fullmatch, classes)):
        raise BadFields(f"policy: {' '.join(classes)!r:.80} are not names of storage classes")
    policy = new_policy(fields.number("index"), name, scheme)
    return PolicyStep(step, replace(policy, storage_classes=classes))


def new_policy(index: int, name: str, scheme: ErasureScheme | None) -> Policy:
    return Policy(index, name, policy_type=ERASURE_CODING if scheme else REPLICATION, erasure=scheme)


def take_step(directory: ClusterDirectory, wanted: PolicyStep, fs: Fs) -> ProcessState:
    """Takes a step, and returns the state before the reload, whose processes are being replaced.

    Raises PolicyRefused, ReloadRefused, LockTimeout, RingFileError, ConfigError or OSError.
    """
    etc, policy = directory.etc, wanted.policy
    with policy_settings.swift_conf_lock(etc, fs):
        before, known, text = read_state(directory), load_cluster(etc).policies, read_text(etc / FILE_NAME)
        if policy.erasure is not None and (reason := unavailable_reason(policy.erasure)):
            raise PolicyRefused(reason)
        own = same_policy(known, policy)
        if wanted.step == CHECK:
            return before
        if own != known.by_index(policy.index):
            raise PolicyRefused(f"policy {policy.index} of swift.conf is not {policy.name}; make the files agree")
        if wanted.step == INTRODUCE:
            text = policy_settings.with_pending_policy(text, known, policy) if own is None else text
            if policy_settings.is_pending(text, policy.index):
                _mark_in_sync(directory, policy, fs)
        elif own is None:
            raise PolicyRefused(f"swift.conf has no policy {policy.name}; add it with: objstore policy add")
        elif wanted.step == CLASSES:
            text = policy_settings.with_classes(text, known, policy.index, policy.storage_classes)
        else:
            text = policy_settings.with_offered_policy(text, policy.index)
            text = policy_settings.with_default(text, policy.index) if wanted.step == DEFAULT else text
        reload_with(directory, text, fs)
        return before


def same_policy(known: Policies, policy: Policy) -> Policy | None:
    """Returns the known policy with the name of `policy`, or None. Raises PolicyRefused if its scheme differs."""
    own = known.by_name(policy.name)
    if own is not None and own.erasure != policy.erasure:
        kind = f"erasure coding {own.erasure}" if own.erasure else "replicas"
        raise PolicyRefused(f"the policy {own.name} exists and uses {kind}; choose another name")
    return own


def _scheme_of(fields: Fields) -> ErasureScheme:
    counts = fields.number("data_fragments"), fields.number("parity_fragments")
    if fields.text("ec_type") not in EC_TYPES:
        raise BadFields(f"policy: ec_type: expected one of {', '.join(EC_TYPES)}")
    try:
        return ErasureScheme(*counts, fields.text("ec_type"), fields.number("segment_size", 1))
    except ValueError as error:
        raise BadFields(f"policy: {error}") from None


def _mark_in_sync(directory: ClusterDirectory, policy: Policy, fs: Fs) -> None:
    """Records that the local drives are in sync for a policy that has no objects yet.

    A drive that joined existing rings counts as stale in every ring until it has been backfilled, so the policy's first
    requests would fail. Any other drive needs a record before its first object, or its loss would go unnoticed. A drive
    that cannot be written now is left to the backfill.
    """
    ring, caches = load(directory.etc / f"{policy.ring_name}.ring.gz"), recon_directories(directory)
    for server in scan_servers(directory):
        if server.role != "object-server":
            continue
        store = SyncStateStore(server.devices, caches[server.node], policy.directory("objects"), SystemClock())
        drives = Devices(server.devices, server.settings.mount_check)
        for device in ring.devices:
            if device is None or (device.ip, device.port) != server.address:
                continue
            state = SyncState(frozenset(map(str, partitions_of(ring.rows, device.id))), ring.partition_count)
            try:
                drives.path(device.device)
                if store.version(device.device) == (0, 0):
                    store.write(fs, device.device, state)
            except DomainError, OSError:
                continue
