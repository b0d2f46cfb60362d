"""The object auditor, which verifies every stored object and quarantines the corrupt ones."""
