// Package rekey declares the calls by which the cluster's keys are replaced.
//
// An admin begins a rotation, and watches its [State]. Each machine, and the admin's own clusterctl
// if it uses a certificate, sends a [Report], gets an [Order], and fetches the keys that it lacks.
// Package rotation has the protocol, and registry/server/rotations answers the calls.
package rekey
