"""The container server and the container daemons."""
