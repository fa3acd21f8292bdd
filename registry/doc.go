// Package registry holds what the cluster knows: its records, the keys they are
// stored under, and [Store], the few calls that read, change and watch them.
//
// This is the manual's cluster store. Three things are written once, on top of Store: the leader
// election ([Campaign]), [Follow], which delivers changes and checks that none was missed, and the
// in-memory [Cache]. Records are protocol buffers (record.proto).
//
// # Folders
//
// The state, and how it is reached:
//
//   - store has the implementations of Store, the proxy that limits a machine's access to etcd, the
//     choice of etcd's members, and the cluster's backups.
//   - migrate converts the records of earlier releases.
//   - version decides which releases of clusterd may work together.
//   - status derives from the records what is true now, such as dead machines and problems.
//
// The API:
//
//   - api is the public client, with its types and errors.
//   - calls declares the calls of our own programs.
//   - server authenticates clients and has the handlers, in a package for each subject.
//
// The rules that the server, the engine and the agent must apply alike:
//
//   - apps validates changes of units, and begins the releases and purges of applications.
//   - policy decides who owns a name, what a deployer may see and store, which changes need consent,
//     and how keys are rotated.
//   - images, ingress, network, volume have the types and pure planners of these features.
//   - pki has the cluster's certificates.
//   - secret encrypts secrets.
//
// None of them decides where a unit runs, which is package engine's job, or what
// a machine does next, which is package agent's.
package registry

//go:generate go run ./store/protogen ..
