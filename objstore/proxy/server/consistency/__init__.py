"""The proxy's multi-step write protocols. The package objstore.consistency explains how they fit together."""
