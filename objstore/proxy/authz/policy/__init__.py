"""The policy language of S3: documents, actions, conditions and wildcard patterns. The package is pure."""
