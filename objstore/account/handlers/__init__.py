"""The request handlers of the account server, with one module for each group of methods."""
