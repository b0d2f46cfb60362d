"""The daemons that maintain objects. Each sub-package implements one Pass (daemon/pass_.py)."""
