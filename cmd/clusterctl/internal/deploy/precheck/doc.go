// Package precheck finds out, before a release runs a migration, whether the units after it would lack
// their images or a machine. The work of a job is never undone, so such a release must not begin.
//
// It reserves nothing: a release still goes back if a unit fails in its turn.
package precheck
