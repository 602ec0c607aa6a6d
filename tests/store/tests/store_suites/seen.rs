//! Proves that real nodes show their metrics, health and traces correctly to the outside.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=seen`.

mod collector;
mod health;
mod metrics;
mod traces;
