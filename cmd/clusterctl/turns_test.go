//go:build linux

package main

import (
	"os"
	"testing"

	"github.com/clusterd/clusterd/engine/sim/seeds"
)

// TestReleasesTakeTurns has the verbs of testdata/advice/README.md.
//
//test:slow it simulates a cluster for each case
//test:norace it simulates a cluster for each case
func TestReleasesTakeTurns(t *testing.T) {
	stdin := os.Stdin
	defer func() { os.Stdin = stdin }()
	for _, c := range readCases("testdata/turns.txtar") {
		t.Run(c.title, func(t *testing.T) { seeds.Simulation{Live: c.live}.Tell(t, 1, false) })
	}
}
