"""Layer 5: the container server and the container daemons."""
