"""The objstore-recon command, which queries /recon/ on every storage server and summarizes the responses."""
