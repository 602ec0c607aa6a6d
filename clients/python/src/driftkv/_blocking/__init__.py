"""The blocking flavour. The package `driftkv` exports its names."""
