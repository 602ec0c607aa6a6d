//! The decisions about security, without an API server.
