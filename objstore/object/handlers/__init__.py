"""The request handlers of the object server, with one module for each family of methods."""
