// Package operations carries out the steps that registry/volume/operation plans, and answers the
// calls that list and cancel operations on volumes.
//
// The controller runs in the leader's API server and not in the engine's loop, because its tasks
// call other machines, and may take hours. Package volumes begins operations and does their tasks.
package operations
