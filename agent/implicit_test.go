package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// nsrun can't import this package, so it has its own copy of the names that it looks for.
func TestNsrunKnowsTheClustersUnitsByTheirDropIn(t *testing.T) {
	const db = unit.Name("db.service")
	for _, tt := range []struct {
		name           unit.Name
		command, label string
		want           bool
	}{
		{db, "nsrun run postgres", "", true},
		{db, "runner-with-many-containers", "", false},
		{db, "nsrun run postgres", oneoff.Annotation, false},
		{db.StandIn(), "nsrun run postgres", "", false},
	} {
		f, err := unit.Parse(string(tt.name), []byte("[Service]\nExecStart="+tt.command+"\n"))
		must(t, err)
		text, _ := serviceDropIn(tt.name, f, func(program string) bool { return program == "nsrun" })
		dir := filepath.Join(t.TempDir(), string(tt.name)+".d")
		must(t, os.Mkdir(dir, 0o755))
		must(t, os.WriteFile(filepath.Join(dir, DropInName), text, 0o644))
		if got := store.KeepsImageVolumes(filepath.Dir(dir), string(tt.name), []string{tt.label}); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
