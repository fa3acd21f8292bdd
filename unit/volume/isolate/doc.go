// Package isolate rewrites the command of a unit's container, so that a second container can run
// beside it on other data: it has no network, no devices, nothing below /run, and no
// writable directory of the machine.
//
// It is pure. Package agent/service/replicator runs the result to check a backup.
package isolate
