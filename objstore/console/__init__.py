"""The browser console: a separate server whose pages are clients of the cluster's Swift API.

The console's origin never serves a stored object, so a user's page cannot obtain an administrator's token. The files in
pages/ are served without a build step. Their requests to this server begin with /api/v1/ (app.py).
"""
