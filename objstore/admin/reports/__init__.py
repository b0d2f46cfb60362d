"""Read-only reports on nodes, rings, data movement and requests, as JSON values for the commands and the console."""
