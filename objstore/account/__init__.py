"""Layer 5: the account server and the account daemons."""
