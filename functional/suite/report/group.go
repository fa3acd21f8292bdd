package report

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// event is a line of go test -json.
type event struct {
	Time                          time.Time
	Action, Package, Test, Output string
	ImportPath, FailedBuild       string
	Elapsed                       float64
}

// Name is a test or a subtest, or a package if Test is empty.
type Name struct{ Package, Test string }

func (n Name) String() string { return strings.TrimSpace(n.Package + " " + n.Test) }

// outcome is what became of a name.
type outcome struct {
	Name
	verdict string // pass, fail or skip; empty: it did not end
	output  strings.Builder
	turn    time.Time // when a lab test left the queue
	took    time.Duration
}

// Group is the outcome of one run of go test.
type Group struct {
	source       fs.FS
	begun, ended time.Time
	inOrder      []*outcome
	byName       map[Name]*outcome
	missing      []string
}

// ReadFile reads events of the source in the current directory.
func ReadFile(path string) (*Group, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	g, err := read(f, os.DirFS("."))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return g, nil
}

func read(r io.Reader, source fs.FS) (*Group, error) {
	g := &Group{source: source, byName: map[Name]*outcome{}}
	buildOutput := map[string]string{}
	for lines := json.NewDecoder(r); ; {
		var e event
		if err := lines.Decode(&e); errors.Is(err, io.EOF) {
			return g, nil
		} else if err != nil {
			return nil, err
		}
		if e.ImportPath != "" {
			buildOutput[e.ImportPath] += e.Output
			continue
		}
		e.Output += buildOutput[e.FailedBuild]
		g.add(e)
	}
}

func (g *Group) add(e event) {
	g.begun = cmp.Or(g.begun, e.Time)
	g.ended = cmp.Or(e.Time, g.ended)
	name := Name{strings.TrimPrefix(e.Package, listing.Module), e.Test}
	o := g.byName[name]
	if o == nil {
		o = &outcome{Name: name}
		g.byName[name] = o
		g.inOrder = append(g.inOrder, o)
	}
	o.output.WriteString(e.Output)
	if strings.HasSuffix(e.Output, ": its turn has come\n") {
		o.turn = e.Time
	}
	switch e.Action {
	case "pass", "fail", "skip":
		if o.verdict != "fail" { // a test can run several times
			o.verdict = e.Action
		}
		o.took = time.Duration(e.Elapsed * float64(time.Second))
		if !o.turn.IsZero() {
			o.took = e.Time.Sub(o.turn)
		}
	}
}

// Require makes it a failure if the test did not run.
func (g *Group) Require(dir, test string) {
	// go test only compiles an example that states no output.
	if g.byName[Name{dir, test}] == nil && !strings.HasPrefix(test, "Example") {
		g.missing = append(g.missing, Name{dir, test}.String())
	}
}

// Times returns how long each package and top-level test that passed took. For a lab test, that is
// the sum of its turns, without the wait for them.
func (g *Group) Times() map[Name]time.Duration {
	turns := map[Name]time.Duration{}
	longest := map[Name]time.Duration{} // a test's own time lacks its parallel subtests
	for _, o := range g.inOrder {
		test, _, _ := strings.Cut(o.Test, "/")
		top := Name{o.Package, test}
		longest[top] = max(longest[top], o.took)
		if !o.turn.IsZero() {
			turns[top] += o.took
		}
	}
	times := map[Name]time.Duration{}
	for _, o := range g.inOrder {
		if o.verdict == "pass" && !strings.Contains(o.Test, "/") {
			times[o.Name] = cmp.Or(turns[o.Name], longest[o.Name])
		}
	}
	return times
}
