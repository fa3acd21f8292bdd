// Package keyrotation takes the leader's steps in a rotation of the cluster's keys.
//
// Package registry/policy/rotation decides each step from the rotation's record and the machines' reports.
// Only the leader writes a step, and the write fails if the leader has changed meanwhile.
package keyrotation
