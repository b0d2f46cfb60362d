"""Administration of users, access keys and token keys, which are stored in the proxy configuration of every node."""
