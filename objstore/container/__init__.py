"""Layer 6: the container server and the container daemons."""
