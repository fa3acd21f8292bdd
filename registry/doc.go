// Package registry holds what the cluster knows: its records, the keys they are
// stored under, and [Store], the few calls that read, change and watch them.
//
// Store has two implementations, registry/store/etcd and registry/store/mem, which pass the
// same conformance suite (registry/store/storetest), also through registry/store/etcdproxy.
// Three things are written once, on top of Store: the leader election
// ([Campaign]), [Follow], which delivers changes and checks that none was
// missed, and the in-memory [Cache]. Records are protocol buffers (record.proto).
//
// # The five parts
//
// This package and the packages below it form five parts:
//
//   - Records and stores keep the state: this package, etcd, mem, gate, backup,
//     snapshot and migrate.
//   - The API declares what can be asked, and has the client: api for users'
//     programs, calls for our own, fleetv1 and openapi.
//   - The server answers those calls. It checks the caller's rights, and turns a
//     request into a transaction: server, with a package for each subject.
//   - Status derives from the records what is true now, such as whether a machine
//     is dead and which problems need attention: status and overview.
//   - Rules and planners are the decisions that the server, the engine and the
//     agent must make alike: feature, ownership, scope, quota, sets, membership,
//     volume/operation and others.
//
// None of them decides where a unit runs, which is package engine's job, or what
// a machine does next, which is package agent's. All work of the leader is listed
// in cmd/clusterd/internal/node/leader.go.
package registry

//go:generate go run ./protogen ..
