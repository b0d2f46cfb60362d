"""The container-sync daemon, which copies the objects of a container to a container in another cluster."""
