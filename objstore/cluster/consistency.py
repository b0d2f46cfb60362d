"""What a cluster promises to readers, in sentences for `objstore status`: what was chosen, and what stands in its way.

Storage servers of other machines are asked whether they take part (wire/times.py). One that does not answer is not
named here: the verdict speaks of it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import partial

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.servers import ServerFile, glance
from objstore.cluster.status_facts import load_rings
from objstore.cluster.verdict import Reason
from objstore.config.cluster import load_cluster
from objstore.config.errors import ConfigError
from objstore.runtime.at_once import within
from objstore.runtime.listen import Address, shown
from objstore.wire.times import AVAILABLE, CONSISTENCY, STRONG

ASK_S = 0.4
"""Of the two seconds that status has."""
_AT_ONCE = 32
_NAMED_AT_MOST = 5
_POLICY_SECTION = "proxy-server:policy:"
_MEANINGS = {
    STRONG: "strong: every read sees every acknowledged write",
    AVAILABLE: "available: a read may miss a write that was acknowledged shortly before",
}


def consistency(directory: ClusterDirectory, reasons: Iterable[Reason]) -> list[str]:
    """As sentences(); none where the files cannot be read, which is among the reasons. Blocks for ASK_S at most."""
    try:
        servers = glance(directory)
        chosen, by_policy = _chosen(servers)
    except ConfigError:
        return []
    unaware = _unaware(servers) if STRONG in (chosen, *by_policy.values()) else []
    return sentences(chosen, by_policy, unaware, reasons)


def sentences(
    chosen: str, by_policy: Mapping[str, str], unaware: Sequence[Address], reasons: Iterable[Reason]
) -> list[str]:
    """The first says what was chosen. by_policy: choices for objects, by the policy's name. unaware: servers that do
    not take part. Pure."""
    found = [_MEANINGS[chosen]]
    found += [f"objects of policy {name} are {_MEANINGS[own]}" for name, own in by_policy.items() if own != chosen]
    if STRONG not in (chosen, *by_policy.values()):
        return found
    if unaware:
        more = f" and {len(unaware) - _NAMED_AT_MOST} more" if len(unaware) > _NAMED_AT_MOST else ""
        named = ", ".join(map(shown, unaware[:_NAMED_AT_MOST]))
        found.append(f"not promised yet where servers of Swift or of an earlier release have copies: {named}{more}")
    if any(reason.what in ("ring", "votes") for reason in reasons):
        found.append("after rings were copied by hand, not promised until all nodes have them and have caught up")
    return found


def _chosen(servers: Sequence[ServerFile]) -> tuple[str, dict[str, str]]:
    """As the proxy here has it (proxy/settings.py); without one, as swift.conf does. Raises ConfigError."""
    server = next((each for each in servers if each.role == "proxy-server"), servers[0])
    cluster = load_cluster(server.swift_dir)

    def of(section: str, otherwise: str) -> str:
        said = server.ini.pairs(section).get("consistency", otherwise).lower()
        return said if said in _MEANINGS else STRONG if cluster.is_strong else AVAILABLE

    chosen = of("app:proxy-server", "")
    return chosen, {policy.name: of(f"{_POLICY_SECTION}{policy.index}", chosen) for policy in cluster.policies}


def _unaware(servers: Sequence[ServerFile]) -> list[Address]:
    rings = [ring for by_name in load_rings(servers).values() for ring in by_name.values()]
    in_rings = {(device.ip, device.port) for ring in rings for device in ring.devices if device is not None}
    others = sorted(in_rings - {server.address for server in servers})
    if not others:
        return []
    # Here, because it brings the whole conversation of agents along.
    from objstore.cluster.foreign_nodes import ask_server

    found: list[Address] = []

    def visit(group: Sequence[Address]) -> None:
        for address in group:
            answer = ask_server(address, "OPTIONS /", ASK_S)
            if answer is not None and answer.headers.get(CONSISTENCY) != STRONG:
                found.append(address)

    within({str(start): partial(visit, others[start::_AT_ONCE]) for start in range(len(others[:_AT_ONCE]))}, ASK_S)
    return sorted(found)
