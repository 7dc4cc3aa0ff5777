"""The subcommands of tarn-cluster."""
