"""Authentication of S3 requests: signature versions 2 and 4, signed bodies, and temporary credentials."""
