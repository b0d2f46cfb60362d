"""The IAM API, identity policies and roles, in a complete pipeline over real storage servers."""
