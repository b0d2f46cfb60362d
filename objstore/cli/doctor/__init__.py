"""The doctor subcommand, which checks a node's configuration, drives, clock and network access and suggests fixes."""
