"""Multipart uploads. A client creates an upload, sends its parts, and completes it, which joins them into an object."""
