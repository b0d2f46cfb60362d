"""The ring coordinator's part in adding a storage policy: it assigns the index and builds the ring.

The policy enters the coordinator's own swift.conf as pending. A repeated request finds it there by name, so it creates
no second ring. admin/policies.py then introduces the policy on every node.
"""

from collections.abc import Sequence
from itertools import count
from pathlib import Path

from objstore.cluster.ini_editor import read_text
from objstore.cluster.local import policy_settings
from objstore.cluster.local.policy_state import PolicyRefused, new_policy, same_policy
from objstore.cluster.local.traffic_settings import replace_swift_conf
from objstore.cluster.policies.advice import refusal_with_advice
from objstore.cluster.policies.definition import PolicyDefinition
from objstore.cluster.policies.guarantees import erasure_of, ring_replicas
from objstore.cluster.rebalance.changes import AddDrives
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.drive_groups import drives_in_use, group_devices
from objstore.cluster.setup.new_rings import RingPlan, first_builder
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.core.policy import LEGACY_NAME, POLICY_NAME, Policies, Policy, policy_directory
from objstore.ring.formats.ring_file import load
from objstore.ring.groups import group_of
from objstore.ring.model import Device, Ring
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs


def create_policy(
    etc: Path, coordinator: RingCoordinator, wanted: PolicyDefinition, fs: Fs, own: Sequence[AddDrives] = ()
) -> int:
    """Creates a policy's ring and its pending section unless they exist, and returns its index.

    own: The drives of a new group (drive_groups.py). Without any, the policy gets the drives of the default policy.

    Raises PolicyRefused, ConfigError, and the errors of RingCoordinator.
    """
    with policy_settings.swift_conf_lock(etc, fs):
        known = load_cluster(etc).policies
        policy = checked_policy(etc, known, wanted, own)
        if known.by_index(policy.index) is None:
            assert wanted.scheme is not None, "checked"
            model = model_ring(etc, known)
            plan = RingPlan(ring_replicas(wanted.scheme), model.wanted_part_power or model.part_power)
            builder = first_builder(policy.ring_name, plan, policy_devices(etc, known, wanted.name, own))
            # The ring comes first, because a node does not start with a policy that has none.
            coordinator.add_ring(policy.ring_name, builder)
            text = policy_settings.with_pending_policy(read_text(etc / FILE_NAME), known, policy)
            replace_swift_conf(etc, text, fs)
        coordinator.schedule_database_growth()
        return policy.index


def checked_policy(etc: Path, known: Policies, wanted: PolicyDefinition, drives: Sequence[AddDrives] = ()) -> Policy:
    """Returns the policy that exists with this definition, or the one that would be added.

    Raises PolicyRefused or RingFileError.
    """
    if not POLICY_NAME.fullmatch(wanted.name) or wanted.name.lower() == LEGACY_NAME.lower():
        raise PolicyRefused(f"{wanted.name!r:.80}: expected a name of letters, digits and dashes, except {LEGACY_NAME}")
    if wanted.scheme is None:
        raise PolicyRefused(f"{wanted.name}: expected a scheme, as in {wanted.name}:4+2 or {wanted.name}:3")
    scheme, replicas = erasure_of(wanted.scheme), ring_replicas(wanted.scheme)
    policy = new_policy(_free_index(etc, known), wanted.name, scheme)
    devices = policy_devices(etc, known, wanted.name, drives)
    if (own := same_policy(known, policy)) is not None:
        found = load(etc / f"{own.ring_name}.ring.gz").replica_count
        if abs(found - replicas) > 0.01:
            raise PolicyRefused(f"the policy {own.name} exists with other replicas; choose another name")
        return own
    if scheme is not None and (refusal := refusal_with_advice(scheme, devices)):
        raise PolicyRefused(refusal)
    if not 1 <= replicas <= len(devices):
        raise PolicyRefused(f"{replicas:g} replicas: expected 1 to {len(devices)}, the number of drives")
    return policy


def policy_devices(etc: Path, known: Policies, name: str, own: Sequence[AddDrives]) -> Sequence[Device]:
    """Returns the drives that a policy has or would get. Raises PolicyRefused or RingFileError."""
    if (present := known.by_name(name)) is not None:
        ring = load(etc / f"{present.ring_name}{RING_SUFFIX}")
        grouped = {present.ring_name: ring.devices} if group_of(ring.devices) else {}
        if any(len(drives_in_use(each, grouped)) < len(each.drives) for each in own):
            raise PolicyRefused(
                f"the policy {present.name} exists with other drives; choose another name, or add a drive to its own "
                f"ones with: objstore drive add --cluster DIR NODE DRIVE --policy {present.name}"
            )
        return weighted_devices(ring)
    rings = "account", "container", *(policy.ring_name for policy in known)
    devices = {each: load(etc / f"{each}{RING_SUFFIX}").devices for each in rings} if own else {}
    if used := [drive for each in own for drive in drives_in_use(each, devices)]:
        raise PolicyRefused(
            f"{', '.join(used[:5])}: a policy's own drives must not be in use; free each one with objstore drive drain "
            "and objstore drive remove"
        )
    return group_devices(name, own) or weighted_devices(model_ring(etc, known))


def model_ring(etc: Path, known: Policies) -> Ring:
    """Returns the ring whose partition power and, by default, drives a new policy gets. Raises RingFileError."""
    return load(etc / f"{known.default.ring_name}.ring.gz")


def weighted_devices(ring: Ring) -> Sequence[Device]:
    return [device for device in ring.devices if device is not None and device.weight > 0]


def _free_index(etc: Path, known: Policies) -> int:
    """Returns the next index. A ring without a policy may belong to data on the drives, so its index is skipped."""
    later = count(max(policy.index for policy in known) + 1)
    return next(index for index in later if not any(presence.matching(etc, f"{policy_directory('object', index)}.*")))
