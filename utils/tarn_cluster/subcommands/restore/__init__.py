"""The subcommand `restore`."""
