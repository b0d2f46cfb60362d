"""POST uploads from HTML forms: their fields, their signed policy, and their translation into PutObject."""
