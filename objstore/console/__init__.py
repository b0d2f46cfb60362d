"""The browser console: a separate server whose pages are clients of the cluster's Swift API.

A stored object never runs as a page of the console's origin (forwarding.py), so it cannot obtain an administrator's
token. The files in pages/ are served without a build step. app.py lists the routes.
"""
