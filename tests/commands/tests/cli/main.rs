//! Proves that the command `driftkv` works as people use it, with the real programs, real processes
//! on loopback and real disks.
//! Run it with `make test T=cli`. Every test has its own ports and directory, waits for conditions
//! with a deadline, and stops what it started.
//! There is one file for each part of the command.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod advice;
mod aside;
mod backup;
mod buckets;
mod cache;
mod compose;
mod damage;
mod dashboard;
mod data;
mod expiry;
mod holds;
mod idle;
mod inspect;
mod interrupted;
mod joining;
mod look;
mod manual;
mod maps;
mod members;
mod moved;
mod node;
mod program;
mod reach;
mod redis;
mod refused_starts;
mod regions;
mod resize;
mod running;
mod salvage;
mod secured;
mod single;
mod states;
mod tokens;
mod transfer;
mod typed;
mod up;
mod up_redis;
mod watch;
