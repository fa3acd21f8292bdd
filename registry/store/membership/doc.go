// Package membership decides which machines are control machines, that is, members of
// the embedded etcd.
//
// [Read] takes what the registry says of machines and members, and [Plan] returns the
// next change, one at a time. [Obstacle] plays the plan to its end, to tell an operator
// at once whether a wish can come true.
//
// With only one control machine, [Plan] also chooses a machine to keep a copy of the registry.
//
// [Local.Next] decides what a machine does about its own member while that doesn't run.
//
// It does no I/O. Packages registry/store/etcd and cmd/clusterd/internal/member carry the decisions out.
package membership
