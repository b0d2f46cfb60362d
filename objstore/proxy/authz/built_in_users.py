"""The users that `objstore up` creates in every new cluster, as account:user."""

CLUSTER_OWNER, FIRST_USER, OPERATOR = "admin:owner", "admin:admin", "cluster:admin"
BUILT_IN_USERS = {
    CLUSTER_OWNER: "has the keys that objstore up prints, owns the buckets and administers the cluster",
    FIRST_USER: "owns the same buckets but cannot administer the cluster, which suits applications",
    OPERATOR: "administers the cluster; some commands log in as this user",
}
"""The purpose of each user."""
