"""The in-process cache and the memcached client."""
