"""The object server and the daemons that maintain objects."""
