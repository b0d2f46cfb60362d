"""The daemons that maintain objects. Each sub-package implements one Pass (backend/daemon/pass_.py)."""
