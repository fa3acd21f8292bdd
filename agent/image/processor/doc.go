// Package processor says which images made for newer processors this machine can run.
//
// It is separate from package image because a program that links it queries the processor at
// every start. That is slow in a virtual machine, and nsrun's start should not pay for it.
package processor
