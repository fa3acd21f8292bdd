// Package copies declares Copies=, the key by which a unit asks for standby copies of its volumes.
//
// What the key implies, and what it contradicts, is left to package unit.
package copies
