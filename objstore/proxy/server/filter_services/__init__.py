"""Services that the proxy offers to the filters in front of it, through the WSGI environ."""
