// Package enroll turns machines that ssh reaches into members of a cluster.
//
// [Inspect] reads a machine, [NewPlan] decides without I/O, [Plan.TryPaths] checks the network, and
// [Plan.Apply] runs the steps.
// All progress is kept on the machines, so a new plan finishes an interrupted one. Before a
// cluster is created, each machine notes which one creates it; no later plan chooses another.
//
// Logins and packages are package sshhost's job, and the client's configuration is the caller's.
//
// Up to ten machines are prepared at a time. Each join token goes through standard input, is stored
// nowhere, and expires after five minutes. No firewall is turned on, and no rule is removed. A machine
// that is a member already keeps its version, role, address and firewall.
package enroll
