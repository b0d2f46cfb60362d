"""The tempauth filter: users from the proxy's ini file, their tokens and S3 access keys, and their permissions."""
