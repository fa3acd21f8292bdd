// Package volumes is the hook that tells the cluster which volumes and directories are on this
// machine and which units used them, so that no unit is started where its data is not.
//
// What a unit is about to use is reported before it starts, the rest when it is found. The
// hook makes, moves and removes no volume; package agent/volume and nsrun do.
package volumes
