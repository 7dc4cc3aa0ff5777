"""The subcommand `recover`."""
