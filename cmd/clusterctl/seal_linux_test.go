package main

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal/decoy"
)

func TestHostIsLeftAlone(t *testing.T) {
	decoy.Rerun(t, "^TestScripts$/^(backup|context|endpoint)$")
}
