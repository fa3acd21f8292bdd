// Package status computes the current state of a cluster, without I/O: from the records of the
// cluster store, from gossip, and from the time.
//
// [Snapshot] is the core: one view of the records, the time, and the machines with their presence.
// [Timeouts.Judge] decides whether a machine that is missing is dead. The engine moves units by it,
// and the API shows it, so that both say the same. The records that several subjects read have their
// own types, each with its cache, as fields of the snapshot: [UnitRecords], [Apps], [Secrets] and [Images].
//
// The subjects are packages below this one. Their types wrap a snapshot, and cost nothing to make:
//
//   - unitstatus: the states, lists and counts of units
//   - netstatus: overlay networks, and the instances that a name leads to
//   - ingressstatus: the machines, backends and sites of the ingress
//   - volumestatus: volumes, their replication, backups and operations, and lost data
//   - simulation: the inputs of simulate and explain
//   - answers: the read-only API calls that a snapshot is enough for
package status
