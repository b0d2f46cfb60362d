"""Objects whose bodies are in the policies of their storage classes."""
