"""The lines in which `objstore policy` and `objstore init` state what a policy tolerates. This module does no I/O."""

from collections.abc import Iterator

from objstore.admin.policies import PolicyListing
from objstore.cluster.policies.guarantees import describe_scheme

_DRIVES_SHOWN = 12


def listing_lines(listing: PolicyListing, *, is_default: bool, is_planned: bool = False) -> Iterator[str]:
    """Yields a heading and the guarantees. A planned policy has the guarantees that it will eventually have."""
    policy, guarantees = listing.policy, listing.guarantees
    state = "unfinished" if listing.is_pending else "deprecated" if policy.is_deprecated else "default" * is_default
    name = f"{policy.name} ({state})" if state and not (is_planned and policy.is_deprecated) else policy.name
    yield f"{name}: {describe_scheme(guarantees.scheme)}"
    if policy.storage_classes:
        yield f"  Storage classes: {', '.join(policy.storage_classes)}"
    if drives := listing.own_drives:
        more = f" and {len(drives) - _DRIVES_SHOWN} more" if len(drives) > _DRIVES_SHOWN else ""
        yield f"  Own drives: {', '.join(drives[:_DRIVES_SHOWN])}{more}"
    yield from guarantees.lines()
    if listing.is_pending:
        yield "  Clients cannot choose it yet. Repeat `objstore policy add` to finish."
    if policy.erasure is not None and not listing.database_replicas and guarantees.layout.slots_per_disk == 1:
        if guarantees.drives.writes < 1:
            yield "  Warning: a write needs every drive that holds the object. See: objstore policy recommend"
        elif guarantees.layout.node_count > 1 and guarantees.nodes.writes < 1:
            yield "  Warning: writes stop while any node is down. See: objstore policy recommend"
    if listing.database_replicas is not None:
        present, needed = listing.database_replicas
        until = "These figures apply" if is_planned else "The policy will tolerate more"
        yield f"  {until} once the listings have {needed} replicas instead of {present}."
        yield "  The replicas are added automatically, one at a time. See: objstore ring status"
