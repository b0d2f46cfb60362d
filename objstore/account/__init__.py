"""The account server and the account daemons."""
