// Package quota measures what a set stores in the registry and in pushed images, and refuses a
// deployer's change that would exceed the set's limits.
//
// A set that is over a limit can still shrink. Operators are not limited, but what they store counts.
// Nothing is measured for a set without limits. Memory and CPU are a rule of engine/placement.
package quota
