"""The WSGI filters that make up the pipelines of the proxy and the storage servers.

The filters that guard the edge of a pipeline are in this folder, next to the rules for their order (pipeline.py). The
other filters are grouped by purpose in the subpackages. No filter imports the proxy: filters use the services of
http/wsgi/environ.py and send subrequests down the pipeline.
"""
