"""Uploads, downloads, server-side copies and deletions of whole files and trees, run by a pool of threads."""
