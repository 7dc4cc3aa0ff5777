"""The subcommand `site`."""
