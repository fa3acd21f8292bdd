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
func TestReleasesTakeTurns(t *testing.T) { runCases(t, "testdata/turns.txtar") }

// TestWaitsForVolumes has the same verbs.
//
//test:slow it simulates a cluster for each case
//test:norace it simulates a cluster for each case
func TestWaitsForVolumes(t *testing.T) { runCases(t, "testdata/waits.txtar") }

func runCases(t *testing.T, file string) {
	stdin := os.Stdin
	defer func() { os.Stdin = stdin }()
	for _, c := range readCases(file) {
		t.Run(c.title, func(t *testing.T) { seeds.Simulation{Live: c.live}.Tell(t, 1, false) })
	}
}
