// Package strict lists the rules of a strict cluster, and says what each would mean for the things
// that a cluster has now. It is pure.
//
// Each rule is enforced where its subject is decided, by asking [registry.IsStrict]. No rule stops
// anything that runs: a rule concerns later commands, and later changes of units.
package strict
