//go:build linux

package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
)

// TestDryRuns has the verbs of testdata/advice/README.md.
//
//test:slow it simulates a cluster for each case
//test:norace it simulates a cluster for each case
func TestDryRuns(t *testing.T) {
	stdin := os.Stdin
	defer func() { os.Stdin = stdin }()
	for _, c := range readCases("testdata/dryruns.txtar") {
		t.Run(c.title, func(t *testing.T) { seeds.Simulation{Live: c.live}.Tell(t, 1, false) })
	}
}

// compareDryRun runs a command as a dry run, which must write no unit, secret, volume or operation,
// and then really. Both must have the exit code that begins the line.
func (o *operator) compareDryRun(line string) {
	words := strings.Fields(line)
	want := must(strconv.Atoi(words[0]))
	args := words[1:]
	before := o.wantedRecords()
	said, dryCode := o.clusterctl(append(slices.Clone(args), "--dry-run")...)
	if after := o.wantedRecords(); !slices.Equal(before, after) {
		o.Fatalf("the dry run has changed\n%v\nto\n%v", before, after)
	}
	reallySaid, code := o.clusterctl(args...)
	o.said = said
	o.Logf("dry: %s\nreal: %s", said, reallySaid)
	if dryCode != want || code != want {
		o.Fatalf("the dry run exits with %d, and the command with %d; want %d", dryCode, code, want)
	}
}

func (o *operator) wantedRecords() (all []string) {
	prefixes := []string{registry.UnitsPrefix, registry.SecretsPrefix, registry.DatasetsPrefix, registry.OperationsPrefix}
	for _, prefix := range prefixes {
		for _, r := range must(o.store.Range(o.Context(), registry.Prefix(prefix))).Records {
			all = append(all, fmt.Sprint(r.Key, "@", r.Modified))
		}
	}
	return all
}
