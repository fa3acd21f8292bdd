// Package floor keeps programs that are too old for the stored records from being control machines.
//
// The floor is the highest number that a feature has needed of the control machines. A handler calls
// [Raise], and writes its records with [Rise.Commit]. The floor never falls, except with the registry
// itself, when an older backup is restored.
//
// A program from 0.5 on asks [Check] before it starts an etcd member, leads, writes for a user or
// restores a backup. Earlier releases know no floor, so the other machines keep them out. Package
// peercert ends their connections as etcd peers, package membership takes their places away, and
// over an outside etcd an engine deposes them.
package floor
