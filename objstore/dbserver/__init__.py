"""Layer 4: the code that the account server and the container server share."""
