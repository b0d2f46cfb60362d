"""Creation of a cluster directory: secrets, ini files, drives and the first rings."""
