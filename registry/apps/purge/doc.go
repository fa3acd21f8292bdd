// Package purge decides what goes with a set that is removed wholly, and when its lifetime ends.
//
// A name alone never makes something a set's: "shop-staging-orders" begins with "shop-", too. Nor does
// a unit's text, which also names external volumes. [Survey] finds the candidates: data that the set
// uses, and that has its name. [Judge.Divide] then takes out what the set has not declared as its own,
// and what others use. It runs before each step of a purge, because a purge can wait for a machine for months.
//
// A lifetime ends in two steps, so that no jump of a clock ends one without notice; see [Term].
//
// The package is pure. Package registry/apps/purger carries its decisions out.
//
// Pushed images are removed from their keepers, and from up to 100 machines that have the set's units or
// volumes. A machine that is off, or that a unit has left, keeps its copy as an unused image.
package purge
