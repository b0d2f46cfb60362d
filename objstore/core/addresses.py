"""Rules about the addresses of hosts."""

import ipaddress


def is_loopback(host: str) -> bool:
    """Returns whether a host is `localhost` or a loopback address. No other name is resolved."""
    try:
        found = ipaddress.ip_address(host)
    except ValueError:
        return host.lower() == "localhost"
    return (getattr(found, "ipv4_mapped", None) or found).is_loopback
