// Package registry holds what the cluster knows: its records, the keys they are
// stored under, and [Store], the few calls that read, change and watch them.
//
// Store has two implementations, registry/etcd and registry/mem, which pass the
// same conformance suite (registry/storetest), also through registry/gate.
// Three things are written once, on top of Store: the leader election
// ([Campaign]), [Follow], which delivers changes and checks that none was
// missed, and the in-memory [Copy].
//
// Records are protocol buffers (record.proto). The registry decides nothing:
// package engine decides where a unit runs, and package agent what a machine
// does.
package registry

//go:generate go run ./protogen ..
