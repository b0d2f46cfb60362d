"""Health checks of drives and replication, and the rules that turn them into OK, DEGRADED or DATA AT RISK."""
