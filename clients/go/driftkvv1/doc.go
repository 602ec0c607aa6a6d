// Package driftkvv1 has the messages and the gRPC stub that are generated from kv.proto. Most
// programs need only the package driftkv, which adds retries and routing.
package driftkvv1
