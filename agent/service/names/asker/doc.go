// Package asker finds the renamed set of a program that asks the name server from the machine's
// own network, where its address says nothing.
//
// The kernel knows the cgroup of the program's socket (Linux 5.8), and the cgroup lies in that of
// a service. Package agent/hook/scoped records the set of each such service.
package asker
