// Package rotations answers the calls about replacing the cluster's keys, and takes the leader's steps.
//
// Package rotation makes the decisions. The keys themselves are handed out by package admission.
package rotations
