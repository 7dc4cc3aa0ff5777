"""Connections to servers: addresses, logins, TLS and the protocol."""
