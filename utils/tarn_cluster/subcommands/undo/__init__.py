"""The subcommands `history`, `diff` and `undo`."""
