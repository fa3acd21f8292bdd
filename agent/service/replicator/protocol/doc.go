// Package protocol has the decisions of a primary and of a standby on which the safety of a
// replicated volume rests. ../README.md defines the terms, and argues why the decisions suffice.
//
//   - [Replica] decides the role of a machine under an order, and the data that a primary starts from.
//   - [Sender] and [Offer] decide which rounds a standby accepts.
//   - [Promise] is the standby's side of the lease, and [Lease] the primary's.
//   - [Confirmations] decides when a write is confirmed, and its [Roster] which standbys are awaited.
//   - [Barriers] decides the same for the requests that come through the registry.
//
// A result depends only on the receiver and the arguments. The package has no lock, goroutine or
// I/O, and reads no clock. Package replicator has all of these, and carries the decisions out. The
// leader's decisions are in package engine/controller/volume/replica.
package protocol
