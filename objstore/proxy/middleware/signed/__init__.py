"""Filters that authorize a request by its HMAC signature instead of a token: tempurl, formpost and container_sync."""
