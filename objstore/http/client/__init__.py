"""The HTTP/1.1 clients for green threads: a pooled one for the cluster's own servers (api.py) and one for services
outside the cluster (external.py).
"""
