"""Byte streams over TCP and TLS sockets, and the reading of message bodies from them. The server and the client
share this package.
"""
