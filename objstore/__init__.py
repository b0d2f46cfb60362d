"""objstore: a replicated object storage cluster with the S3 and OpenStack Swift APIs.

Read doc/architecture.md first. The layers it draws are kept by tests/unit/test_architecture.py.
"""

__version__ = "0.7.0"
