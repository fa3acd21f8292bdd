// Package etcd keeps the cluster's shared state in etcd v3.
//
// [Store] is the [registry.Store] over a [Connection]: one made with [Dial], to
// an outside etcd or to the gates of control machines, or that of the [Member]
// embedded in this process. Package registry/store/membership decides which machines
// are members, [Membership] carries that out.
//
// An embedded member listens for its peers only, with mutual TLS; it has no
// listener for clients. Others come through registry/store/etcdproxy.
//
// If a write gets no answer, the control machine checks for up to 30 s whether the write was made, and
// repeats it if not. A full batch of 1,000 writes, or 120 with an outside etcd, is not checked, so the
// user has to repeat that command.
//
// An election of etcd's leader extends all leases. So the loss of that machine is noticed about 2 s later
// than the loss of another.
package etcd
