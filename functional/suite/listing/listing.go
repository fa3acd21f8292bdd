package listing

import (
	"fmt"
	"go/build"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// Module is the prefix of our import paths.
const Module = "github.com/clusterd/clusterd/"

// Test is a function that go test runs.
type Test struct {
	Package string // its directory, from the top of the source
	Name    string
	Marks

	IsSimulation   bool     // it takes the flags of package seeds
	TakesTurns     bool     // its package runs under cluster.Main, and so takes the flags of that function
	Targets        []string // of the Makefile, sorted
	DebianPackages []string // sorted
}

// IsBenchmark reports whether only -bench runs t.
func (t Test) IsBenchmark() bool { return strings.HasPrefix(t.Name, "Benchmark") }

// IsFuzz reports whether t is a fuzz target.
func (t Test) IsFuzz() bool { return strings.HasPrefix(t.Name, "Fuzz") }

// source is what Read has parsed so far.
type source struct {
	tree         fs.FS
	positions    *token.FileSet
	tests        []Test
	packageMarks map[string]Marks
	declared     declarations
}

// Read lists the tests of a source tree, in the order of their files.
func Read(tree fs.FS) ([]Test, error) {
	s := &source{tree: tree, positions: token.NewFileSet(), packageMarks: map[string]Marks{}, declared: declarations{}}
	if err := fs.WalkDir(tree, ".", s.visit); err != nil {
		return nil, err
	}
	for i := range s.tests {
		t := &s.tests[i]
		for mark, text := range s.packageMarks[t.Package] {
			if !t.Has(mark) {
				t.Marks[mark] = text
			}
		}
		if !t.Has(Lab) && slices.ContainsFunc(labMarks, t.Has) {
			return nil, fmt.Errorf("%s %s: the marks %v are for lab tests only", t.Package, t.Name, labMarks)
		}
		s.declared.findNeeds(t)
		t.TakesTurns = s.declared.takesTurns(t.Package)
	}
	return s.tests, nil
}

func (s *source) visit(name string, entry fs.DirEntry, err error) error {
	if err != nil || name == "." {
		return err
	}
	isIgnored := name == "bin" || entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".")
	isSupport := strings.HasPrefix(name, "functional/") && strings.HasSuffix(name, ".go")
	switch {
	case isIgnored && entry.IsDir():
		return fs.SkipDir
	case !isIgnored && (isSupport || strings.HasSuffix(name, "_test.go")):
		return s.readFile(name)
	}
	return nil
}

func (s *source) readFile(name string) error {
	text, err := fs.ReadFile(s.tree, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(s.positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	declared := declarationsOf(name, file)
	if err := checkMarks(s.positions, file, declared); err != nil {
		return err
	}
	dir := path.Dir(name)
	fileMarks := marksOf(file.Doc)
	runners := fileMarks[Inside]
	delete(fileMarks, Inside)
	maps.Copy(fileMarks, s.packageMarks[dir])
	s.packageMarks[dir] = fileMarks

	host := build.Default
	host.OpenFile = func(name string) (io.ReadCloser, error) { return s.tree.Open(name) }
	isBuilt, err := host.MatchFile(dir, path.Base(name))
	if err != nil || !isBuilt && runners == "" {
		return err
	}
	for _, d := range declared {
		s.declared[d.symbol] = append(s.declared[d.symbol], d)
		if d.isTest {
			marks := Marks{Inside: runners}
			maps.Copy(marks, marksOf(d.doc))
			s.tests = append(s.tests, Test{Package: dir, Name: d.symbol.name, Marks: marks})
		}
	}
	return nil
}
