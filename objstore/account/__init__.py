"""Layer 6: the account server and the account daemons."""
