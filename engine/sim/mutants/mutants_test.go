package mutants

import (
	"bytes"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"testing"
)

// TestMutantsApply checks that the list matches the source. It builds nothing.
func TestMutantsApply(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.what, func(t *testing.T) { m.apply(t) })
	}
}

// apply returns the path of the mutant's file, and the file's broken text.
func (m mutant) apply(t *testing.T) (path string, broken []byte) {
	path, err := filepath.Abs(filepath.Join("../../..", m.file))
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(source, []byte(m.old)); n != 1 {
		t.Fatalf("%s has this %d times, not once; bring the mutant up to date:\n%s", m.file, n, m.old)
	}
	broken = bytes.Replace(source, []byte(m.old), []byte(m.new), 1)
	if _, err := parser.ParseFile(token.NewFileSet(), m.file, broken, parser.SkipObjectResolution); err != nil {
		t.Fatalf("the mutant is not Go: %v", err)
	}
	return path, broken
}
