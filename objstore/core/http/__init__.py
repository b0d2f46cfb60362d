"""Pure rules of HTTP: header names, content negotiation, preconditions and byte ranges."""
