// Package etcdproxy lets machines use the cluster's etcd, each within its own rights.
//
// A [Gate] runs on control machines. It speaks etcd's own KV, Watch and Lease
// services, so that an ordinary etcd client works against it, over TLS 1.3 with
// a certificate on both sides. From the client's certificate it knows the machine,
// and [MachineRights] says which keys that machine may read, watch and write, and
// which it may put under a lease. Everything else is refused: other keys,
// open-ended ranges, nested transactions, other machines' leases, watches with former
// values, filters or regular progress, and etcd's other services.
//
// What machines watch comes from one watch of everything, which the gate distributes, and
// of which it keeps some history. A machine that asks for more of the past than it
// remembers is told that it is compacted, as etcd would say, and lists again. Otherwise a
// gate keeps no state but a hint of which leases it has seen; any gate of the cluster can
// serve any call.
package etcdproxy
