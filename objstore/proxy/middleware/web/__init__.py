"""Filters that serve containers as websites: staticweb, host name mapping and the cross-domain policy."""
