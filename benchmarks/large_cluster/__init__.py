"""What a cluster of 10, 100 and 1,000 nodes costs. __main__.py describes the simulation."""
