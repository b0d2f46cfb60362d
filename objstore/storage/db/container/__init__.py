"""Container databases: their schema, their broker, shard ranges, misplaced rows and the state of container sync."""
