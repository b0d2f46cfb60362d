"""The IAM API on the S3 endpoint, and the sessions of roles. The directories that it changes are in proxy/authz/iam/.

Source: docs.aws.amazon.com/IAM/latest/APIReference/
"""
