"""A network client of the Swift API, with authentication, requests, listings and whole file transfers.

It uses native threads and the standard library's sockets, and does not need the hub. See decision 15 in doc/decisions/.
"""
