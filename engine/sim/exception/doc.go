// Package exception declares and counts the exceptions to the simulations' invariants.
//
// An exception can hide a fault, so each has a name and an end in one table, and every run prints
// how often it was used. The condition and its end are checked beside the invariant, which passes
// the result to [Counter.Excuses].
package exception
