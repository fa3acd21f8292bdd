package engine

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/testdata/echo"
	"github.com/clusterd/clusterd/registry"
)

func TestAControllerNeedsOnePackageAndOneEntry(t *testing.T) {
	const placed = "put assignments/m1/web.service launched g1"
	for _, test := range []struct {
		phase func(*phases) *[]controller.Decider
		want  string
	}{
		{func(p *phases) *[]controller.Decider { return &p.beforePlacement }, "put pong/a\n" + placed},
		{func(p *phases) *[]controller.Decider { return &p.afterPlacement }, placed + "\nput pong/a"},
		{func(p *phases) *[]controller.Decider { return &p.afterSweep }, placed + "\nput pong/a"},
	} {
		w := newWorld(t, "machine m1\nunit web.service launched")
		x := w.index(nil)
		list := test.phase(&x.phases)
		*list = append(*list, echo.New(x.State))
		x.attach(x.phases)

		w.put("ping/a", &registry.Probe{})
		w.put("pings/b", &registry.Probe{})
		w.feed(x, start)
		if got := w.carryOut(x.decided(start)); got != test.want {
			t.Errorf("the engine wrote\n%s\nwant\n%s", got, test.want)
		}
		if got := x.deadline(start); !got.Equal(start.Add(x.Timing.Retry)) {
			t.Errorf("the next pass is at %v, not at the controller's deadline", got)
		}
		x.pause()
		if got := x.deadline(start); !got.IsZero() {
			t.Errorf("a standby wakes at %v", got)
		}
		w.feed(x, start)
		if got := w.carryOut(x.decided(start)); got != "" {
			t.Errorf("after the answer was seen, the engine wrote %s", got)
		}
	}
}

// A controller is any package that uses the shared state, so a new one needs no entry here.
func TestOnlyTheListImportsControllers(t *testing.T) {
	imports := importsByFile(t)
	isController := map[string]bool{}
	for file, imported := range imports {
		if dir := path.Dir(file); slices.Contains(imported, "state") && dir != "." && dir != "controller" {
			isController[dir] = true
		}
	}
	if !isController["controller/rollout"] {
		t.Fatalf("the controllers were not found: %v", isController)
	}
	for file, imported := range imports {
		for _, other := range imported {
			isWiring := file == "controllers.go" || file == "index.go" && other == "controller/assign"
			if isController[other] && !isWiring {
				t.Errorf("%s imports engine/%s; declare an interface, and connect the two in controllers.go", file, other)
			}
			if path.Dir(file) == "state" && other != "placement" {
				t.Errorf("%s imports engine/%s, but the shared state knows no subject", file, other)
			}
		}
	}
}

// importsByFile returns the packages below engine that each source file of the engine imports.
func importsByFile(t *testing.T) map[string][]string {
	imports := map[string][]string{}
	must(t, filepath.WalkDir(".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
		must(t, err)
		for _, spec := range file.Imports {
			if _, below, ok := strings.Cut(strings.Trim(spec.Path.Value, `"`), "/clusterd/engine/"); ok {
				imports[name] = append(imports[name], below)
			}
		}
		return nil
	}))
	return imports
}
