"""The report of `objstore status`, collected from the supervisor, daemons, drives and other nodes."""
