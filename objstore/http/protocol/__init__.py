"""Parsers and encoders for HTTP/1.1 heads and bodies, the PROXY protocol and the line protocol. They perform no I/O,
and the server and the client share them.
"""
