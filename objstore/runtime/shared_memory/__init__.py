"""Data that the processes of a machine share through memory."""
