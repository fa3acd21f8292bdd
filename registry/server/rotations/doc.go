// Package rotations answers the calls about replacing the cluster's keys.
//
// Package rotation makes the decisions, and engine/task/keyrotation takes the leader's steps.
// The keys themselves are handed out by package admission.
package rotations
