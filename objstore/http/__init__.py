"""HTTP/1.1 for green threads: strict parsing and framing, a server, pooled clients, and the WSGI boundary.

The server and the client are built on protocol/ and transport/. Applications and filters use wsgi/.
"""
