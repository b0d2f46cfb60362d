"""The state that the ring coordinator distributes to every node: the members file and the versioned set of rings."""
