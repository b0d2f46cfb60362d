"""The operations of the S3 API, and of STS. Each module of S3 operations has a table OPERATIONS, which s3/routes.py
collects.
"""
