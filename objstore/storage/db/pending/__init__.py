"""The row journal, which makes rows durable before they are merged into their database."""
