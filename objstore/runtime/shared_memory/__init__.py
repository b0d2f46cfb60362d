"""Data that the processes of a server share through memory that is mapped before they are forked."""
