package main

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal"
	"github.com/clusterd/clusterd/functional/testutil/seal/decoy"
)

// TestMain seals the tests, because clusterd reads the host's configuration and CLUSTERD_* variables.
func TestMain(m *testing.M) {
	seal.Process()
	m.Run()
}

func TestHostIsLeftAlone(t *testing.T) {
	decoy.Rerun(t, "^Test(ConfigPrecedence|EndlessFilesAreRefused|HelpVersionAndUnknown)$")
}
