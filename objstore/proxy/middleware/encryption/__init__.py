"""Encryption at rest for the bodies, ETags and user metadata of objects, with keys that only the proxies hold."""
