// Package protection decides which features the cluster's settings need of machines, such as rules for
// signatures, confinement, and the limits of sets. Package feature says which machines lack them.
//
// It is pure. The engine keeps units off such machines, and package status reports the [Gaps]
// that remain.
package protection
