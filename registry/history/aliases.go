// Package history keeps the import path under which package registry/api released these types.
// They are declared in package registry/volume/history.
package history

import "github.com/clusterd/clusterd/registry/volume/history"

type (
	Snapshot = history.Snapshot
	Kind     = history.Kind
)

// The kinds of snapshots.
const (
	Hourly        = history.Hourly
	Daily         = history.Daily
	Manual        = history.Manual
	Release       = history.Release
	BeforeRestore = history.BeforeRestore
)
