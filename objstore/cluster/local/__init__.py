"""The servers that a cluster directory describes, and the checks of which peers and drives they accept."""
