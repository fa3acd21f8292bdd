// Package deploy plans changes to a cluster's units, and judges whether they are done.
//
// [NewPlan] compares a set of unit files with the cluster and returns a step for each unit.
// A [Goal] says of one unit, as the API reports it, whether a change has succeeded, has
// failed, or what it waits for.
//
// Both are pure: the caller reads the files, asks the cluster, sends the request and watches
// the units. This package is not public.
package deploy
