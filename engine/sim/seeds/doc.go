// Package seeds chooses and runs the seeds of every simulation.
//
// A test describes itself as a [Simulation], and gets the same flags as all others. The Makefile
// finds simulations by their import of this package, so there is no list of them.
package seeds
