package migrate

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
}

func emptyMachine(t *testing.T) Files {
	t.Setenv("NSRUN_CONF", t.TempDir())
	return Of(store.New(filepath.Join(t.TempDir(), "nsrun"), t.TempDir()))
}

// oldMachine has work for each step.
func oldMachine(t *testing.T) Files {
	f := emptyMachine(t)
	for _, path := range []string{
		"base/etc/hosts", "images/lock", "spare/0/upper/a", "spare/used.0/work/work/a",
		"volumes/db/rows", "volumes/.about.db", "volumes/.about.db.new",
		"volumes/brand.new/rows", "volumes/.about.brand.new",
	} {
		write(t, f.store.Path(path), "")
	}
	write(t, f.policyFile, "[Policy]\nAllow=b.example/x:1\nAllow=a.example\n")
	return f
}

// contents has the files of a store, except for its lock and for temporary files.
func contents(t *testing.T, f Files) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(f.store.Path(), func(path string, e fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, f.store.Path()+"/")
		isTemporary := name == "lock" || name == "images/.1.new"
		if err != nil || e.IsDir() || isTemporary {
			return err
		}
		if path == f.policyCopy() {
			name = "copy of the policy"
		}
		text, err := os.ReadFile(path)
		all[name] = string(text)
		return err
	}))
	return all
}

func expectConverted(t *testing.T, f Files) {
	t.Helper()
	want := map[string]string{
		"base/etc/hosts": "", "base/.dockerenv": "", "images/lock": "",
		"volumes/db/rows": "", "volumes/.about.db": "", "volumes/brand.new/rows": "", "volumes/.about.brand.new": "",
		"copy of the policy": "[Policy]\n\nAllow=a.example\n",
	}
	if got := contents(t, f); !maps.Equal(got, want) || f.isDue() {
		t.Errorf("the store has %q, and a step is due: %t", got, f.isDue())
	}
}

func TestStepsCanBeRepeated(t *testing.T) {
	f := oldMachine(t)
	for _, s := range steps {
		if !s.isDue(f) {
			t.Errorf("%s is not tried", s.name)
		}
		must(t, s.convert(f))
		must(t, s.convert(f))
	}
	expectConverted(t, f)
	must(t, f.Convert())
	expectConverted(t, f)
}

func TestInterruptedConversionIsCompleted(t *testing.T) {
	cuts := map[string]func(Files){
		"within a removal":        func(f Files) { must(t, os.RemoveAll(f.store.Path("spare/0"))) },
		"between removals":        func(f Files) { must(t, os.RemoveAll(f.store.Path("spare"))) },
		"before a file is in use": func(f Files) { write(t, f.store.Path("images/.1.new"), "[Pol") },
	}
	for i, s := range steps {
		cuts["after "+s.name] = func(f Files) {
			for _, done := range steps[:i+1] {
				must(t, done.convert(f))
			}
		}
	}
	for name, cut := range cuts {
		t.Run(name, func(t *testing.T) {
			f := oldMachine(t)
			dataDir := t.TempDir()
			errCut := errors.New("power cut")
			err := f.AtStart(dataDir, false, func() error {
				cut(f)
				return errCut
			})
			if !errors.Is(err, errCut) || exists(string(stampIn(dataDir))) {
				t.Fatalf("got %v, or a stamp", err)
			}
			must(t, f.AtStart(dataDir, false, f.Convert))
			expectConverted(t, f)
		})
	}
}

func TestStepsRunAtEachStartUntilTheFloorRises(t *testing.T) {
	f := oldMachine(t)
	dataDir := t.TempDir()
	for _, start := range []struct {
		name                   string
		mayDowngrade, converts bool
	}{
		{"the upgrade", true, true},
		{"a downgrade may have come between", true, true},
		{"the floor has risen", false, true},
		{"the stamp counts", false, false},
		{"a restore has lowered the floor", true, true},
		{"it has risen again", false, true},
	} {
		write(t, f.store.Path("spare/0/a"), "")
		must(t, f.AtStart(dataDir, start.mayDowngrade, f.Convert))
		if f.isDue() == start.converts {
			t.Errorf("%s: a step is due afterwards: %t", start.name, f.isDue())
		}
	}
}

func TestNewMachineStartsNoServiceAndGetsNoStore(t *testing.T) {
	f := emptyMachine(t)
	write(t, f.policyFile, "[Policy]\nAllow=b.example/x:1\nAllow=a.example\n")
	must(t, f.AtStart(t.TempDir(), true, func() error { return errors.New("nothing needs converting") }))
	must(t, f.ConvertOnce())
	if exists(f.store.Path()) {
		t.Error("it has a store")
	}
}

func TestStampOfTheStore(t *testing.T) {
	f := oldMachine(t)
	done := stampIn(f.store.Path())
	write(t, string(done), "2\n")
	must(t, f.ConvertOnce())
	if f.isDue() || !done.isCurrent() {
		t.Error("a stamp with fewer steps has counted")
	}
	write(t, f.store.Path("spare/0/a"), "")
	must(t, f.ConvertOnce())
	if !f.isDue() {
		t.Error("the stamp has not counted")
	}
}

func TestOnlyAnAllowThatNeverMatchesIsLeftOut(t *testing.T) {
	for lines, isUsable := range map[string]bool{
		"Allow=a.example\n Allow = b.example/x:1":                   true,
		"Allow=a.example\nBlock=a.example/x:1":                      false,
		"Allow=a.example\nAllow=b.example/x:1\nBlock=a.example/x:1": false,
		"Allow=a.example\nAllow=b.example/x:1\rBlock=a.example/x:1": false,
		"Allow=b.example/x:1":                                       false, // without it, all images would be allowed
	} {
		f := oldMachine(t)
		write(t, f.policyFile, "[Policy]\n"+lines)
		must(t, f.Convert())
		p, err := image.PolicyInForce(f.policyFile, f.store.Images())
		if (err == nil) != isUsable {
			t.Errorf("%q: %v", lines, err)
		}
		if err != nil {
			continue
		}
		for name, isAllowed := range map[string]bool{"a.example/x": true, "b.example/x:1": false} {
			ref, err := image.ParseReference(name)
			must(t, err)
			if err := p.Check(ref); (err == nil) != isAllowed || p.Mistake == nil {
				t.Errorf("%q, %s: %v, with the warning %v", lines, name, err, p.Mistake)
			}
		}
	}
}

func TestLastValidPolicyIsNotReplaced(t *testing.T) {
	const last = "[Policy]\nAllow=c.example\n"
	f := oldMachine(t)
	write(t, f.policyCopy(), last)
	must(t, f.Convert())
	if got := contents(t, f)["copy of the policy"]; got != last {
		t.Errorf("the copy is %q", got)
	}
}
