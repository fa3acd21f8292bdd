// Package apply checks and writes changes of units.
//
// A unit file that is new is checked before anything is written: by package unit, for the
// systemd of the machines the unit may be placed on, and then by the real systemd of one
// of these, whose version is kept with the unit. A machine with another version does its
// own check before the unit starts; see package agent.
//
// All checks are listed, in their order, in checks.go. An [Applier] takes a context, a caller and a consent,
// so that the API's handlers (registry/server/changes) and the leader's tasks can both call it.
//
// Where a unit runs, and how a new version is rolled out, is left to the engine.
package apply
