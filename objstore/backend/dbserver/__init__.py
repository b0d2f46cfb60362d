"""The code that the account server and the container server share."""
