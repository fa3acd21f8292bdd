// Package learner keeps a copy of the registry on an ordinary machine, as an etcd learner, while the
// cluster has only one control machine.
//
// [Controller] runs the learner when the leader has chosen this machine, and notes in a [Stamp] when
// the copy was last complete. Nothing reads the copy but clusterd recover: the machine's agent
// and API work through the control machine, so no fault of the copy affects them.
//
// Package registry/store/membership chooses the machine, and package restore continues from the copy.
//
// The copy is compared with the registry every 10 s. A damaged copy is replaced after a minute. A copy
// that is newer than the registry, because the control machine's disk was reverted, is never overwritten.
// When it has to give way, it is renamed to etcd.copy.newer-*, which clusterd neither uses nor deletes.
package learner
