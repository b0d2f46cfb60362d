"""The building blocks of WSGI applications and filters: the environ, requests, responses, errors and subrequests."""
