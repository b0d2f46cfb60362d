"""Network utilities below HTTP: name resolution, local addresses, listening sockets and TLS client contexts."""
