// Package protect is the controller that keeps units off machines whose release would ignore a
// feature that they need. A unit's text asks for some features, and package registry/protection
// adds signatures and confinement.
//
// It reads no unit while all machines enforce what the cluster uses.
package protect
