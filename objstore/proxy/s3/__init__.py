"""The S3 API, implemented as a filter that translates each request into requests of the Swift API.

Both APIs therefore share the same objects, versions and permissions. filter.py recognizes and authenticates a request,
routes.py selects its operation, and call.py sends the operation's subrequests.
"""
