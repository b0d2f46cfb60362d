"""Planning of storage policies: which scheme suits some drives, and which failures a placement tolerates.

definition    a policy as the operator specifies it
layout        how a ring spreads its replicas over drives and nodes, and the usable capacity that results
guarantees    what objstore states about a policy, and the placements that it refuses
advice        the scheme that objstore recommends
"""
