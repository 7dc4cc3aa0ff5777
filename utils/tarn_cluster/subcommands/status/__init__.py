"""The subcommands `status`, `check` and `scripts`."""
