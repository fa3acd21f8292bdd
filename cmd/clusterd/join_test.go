package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingUnitsAreNamed(t *testing.T) {
	dir := t.TempDir()
	var said strings.Builder
	noteMissingUnits(&said, []string{dir})
	if !strings.Contains(said.String(), "make install") {
		t.Errorf("without clusterd.service: %q", said.String())
	}
	if err := os.WriteFile(filepath.Join(dir, "clusterd.service"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	said.Reset()
	if noteMissingUnits(&said, []string{"/nowhere", dir}); said.Len() > 0 {
		t.Errorf("with it: %q", said.String())
	}
}
