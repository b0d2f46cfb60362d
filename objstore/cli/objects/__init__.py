"""The subcommands that work on containers and objects through the Swift API: ls, cp, rm, stat, share and others."""
