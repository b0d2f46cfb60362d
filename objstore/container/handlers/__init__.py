"""The request handlers of the container server, with one module for each group of methods."""
