"""Buckets that are moved to another storage policy while clients use them."""
