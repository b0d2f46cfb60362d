"""The actions of the IAM API, in a table ACTIONS in each module. Those that begin with Get or List only read."""
