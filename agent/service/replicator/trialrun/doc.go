// Package trialrun starts a second instance of a unit on restored backups, to test that they are usable.
//
// [Find] chooses the unit, and says which volumes it has. The caller restores those, and passes their
// directories to [Trial.Start]. The instance is isolated from the running application. A container passes
// once it is healthy, and a plain service once it has kept running for ten seconds.
//
// The package knows nothing of repositories or replication; package replicator restores the backups.
package trialrun
