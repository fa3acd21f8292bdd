// Package replica answers the calls about replicated volumes.
//
// A change is only a wish in the dataset's record; package engine/controller/volume/replica decides what becomes of
// it. Questions about a machine's copy are passed to that machine, and there to its service in
// package agent/service/replicator, which answers the same calls.
package replica
