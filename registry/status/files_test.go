package status

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestFilesForgetsDeletedFiles has one file that stays, and one that each release replaces.
func TestFilesForgetsDeletedFiles(t *testing.T) {
	stored := func(description string) (unit.Hash, registry.Op) {
		text := []byte("[Unit]\nDescription=" + description + "\n[Service]\nExecStart=/bin/true\n")
		hash := unit.HashOf(text)
		return hash, registry.Op{Key: registry.FileKey(hash), Value: text}
	}
	db, dbRecord := stored("database")
	files := NewFiles()
	files.About(snapshotOf(t, dbRecord).View, db, "db.service")
	for release := range 500 {
		description := fmt.Sprint("release ", release)
		web, webRecord := stored(description)
		about := files.About(snapshotOf(t, dbRecord, webRecord).View, web, "web.service")
		if about.Description != description {
			t.Fatalf("%s is described as %q", description, about.Description)
		}
	}
	if len(files.known) > 100 {
		t.Errorf("%d files are remembered, and the registry has 2", len(files.known))
	}
	if _, isKnown := files.known[fileOf{db, "db.service"}]; !isKnown {
		t.Error("a file of the registry is forgotten")
	}
}
