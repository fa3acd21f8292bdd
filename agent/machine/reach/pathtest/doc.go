// Package pathtest sends packets along a machine's network paths once, and says which are closed
// and how to open them. It needs root.
//
// A lost packet alone proves nothing: the other side may be dead or busy. So a port is closed only
// if another machine answers that it has tried it, and a container's path only if the machine
// itself gets through at the same time. A cluster of one machine has a network namespace stand in
// for the other machine.
//
// Package reach decides when to measure, and talks to the other machine.
package pathtest
