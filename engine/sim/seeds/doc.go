// Package seeds chooses and runs the seeds of every simulation.
//
// A test describes itself as a [Simulation], and gets the same flags as all others. The test runner
// finds simulations by their use of this package, so there is no list of them.
package seeds
