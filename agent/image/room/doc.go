// Package room decides which images stay on a machine of a cluster.
//
// An image stays while a container has it, while the cluster holds it ([Hold]), or while a unit
// file of the machine names it. Others go when the disk fills ([Make]), unless they were loaded or
// tagged here: those could not be pulled again.
package room
