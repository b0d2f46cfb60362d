"""Authentication between nodes: pinned TLS certificates, the cluster key, request signatures and join tokens."""
