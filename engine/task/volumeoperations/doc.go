// Package volumeoperations finishes or undoes the operations on volumes: moves, imports and restores.
//
// Package registry/volume/operation plans each step from the operation's record, so a new leader continues
// where the former one has stopped. Without a leader, the control machine that has accepted an operation
// continues it. Package registry/server/volumes begins operations, and supplies the function that carries out
// their tasks on other machines.
package volumeoperations
