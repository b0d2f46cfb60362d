"""A second site: pairing two clusters, and keeping their buckets, settings and identities equal.

Each site records its own changes in a ledger (ledger.py), fetches the other's (channel.py), and applies the merge to
itself (rounds.py, with buckets.py and identities.py). Bucket replication copies the objects (objects.py). The roles
decide only which site accepts clients' writes (roles.py). doc/decisions/0064-second-site.md has the reasons.
"""
