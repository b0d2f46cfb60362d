"""The bulk filter: archive extraction and bulk delete, and the report that both return."""
