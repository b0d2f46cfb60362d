"""Where the records of requests and commands are kept on a node, and how they are read across the cluster."""
