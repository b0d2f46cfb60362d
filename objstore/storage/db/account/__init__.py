"""Account databases: their schema, their broker, and the queries that the reapers and client-facing totals need."""
