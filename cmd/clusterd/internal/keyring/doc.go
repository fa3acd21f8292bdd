// Package keyring is a machine's part in replacing the cluster's keys.
//
// A [Follower] reports the keys that are in force here, gets an order from a control machine, fetches
// the keys that it lacks, and puts them into use. It asks the API and not its own copy of the registry,
// so it also catches up when the registry is closed to it. Package rotation describes the protocol.
package keyring
