"""The subcommands `config` and `users`."""
