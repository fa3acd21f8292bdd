package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/suite/plan"
	"github.com/clusterd/clusterd/functional/suite/report"
)

func readTimes() (plan.Times, error) {
	text, err := os.ReadFile(plan.TimesFile)
	if err != nil {
		return nil, err
	}
	return plan.ParseTimes(string(text))
}

// renewTimes takes the longest time of each piece in the results, since a shorter one may be of
// only some of its tests. A piece without a result keeps its time.
func (r *runner) renewTimes() error {
	old, err := readTimes()
	if err != nil {
		return err
	}
	files, _ := filepath.Glob(results + "/*.json") // the pattern is valid
	measured := map[string][]time.Duration{}
	for _, file := range files {
		if strings.HasPrefix(filepath.Base(file), soakPrefix) {
			continue
		}
		group, err := report.ReadFile(file)
		if err != nil {
			return err
		}
		mode := strings.TrimPrefix(filepath.Ext(strings.TrimSuffix(file, ".json")), ".")
		for name, took := range group.Times() {
			piece := plan.Piece(plan.Mode(mode), name.Package, name.Test)
			measured[piece] = append(measured[piece], took)
		}
	}
	renewed := plan.Times{}
	for _, j := range plan.All(r.tests) {
		piece := plan.Piece(j.Mode, j.Package, j.Name)
		if measured[piece] != nil {
			renewed[piece] = int(slices.Max(measured[piece]).Seconds())
		} else if seconds, has := old[piece]; has {
			renewed[piece] = seconds
		}
	}
	return os.WriteFile(plan.TimesFile, []byte(renewed.String()), 0o644)
}
