"""Applies the limits on the request rate and the bandwidth of users, accounts and buckets. See decision 60."""
