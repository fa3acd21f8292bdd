package mutants

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const pageDir = "../../../agent/service/replicator"

var (
	fileLink     = regexp.MustCompile(`\]\(([^)#]+)`)
	functionLink = regexp.MustCompile("\\[`([^`]+)`\\]\\(([^)]+)\\)")
	quoted       = regexp.MustCompile(`"([^"]+)"`)
	// stepProof matches the list that ends a step of the argument, and captures the mutants.
	stepProof = regexp.MustCompile("\n- Code: \\[`.*\n- Invariant: \\[`.*\n- Mutants: (\".*)")
)

// TestReplicationPage checks that the argument for the safety of replication refers to the present source.
func TestReplicationPage(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(pageDir, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	for _, link := range fileLink.FindAllStringSubmatch(page, -1) {
		if _, err := os.Stat(filepath.Join(pageDir, link[1])); err != nil {
			t.Error(err)
		}
	}
	for _, link := range functionLink.FindAllStringSubmatch(page, -1) {
		if !slices.Contains(functionsIn(t, filepath.Join(pageDir, link[2])), link[1]) {
			t.Errorf("%s has no function %s", link[2], link[1])
		}
	}
	named := mutantsOfSteps(t, page)
	for _, what := range named {
		if !slices.ContainsFunc(mutants, func(m mutant) bool { return m.what == what }) {
			t.Errorf("list.go has no mutant %q", what)
		}
	}
	for _, m := range mutants {
		if strings.HasPrefix(m.file, "agent/service/replicator/protocol/") && !slices.Contains(named, m.what) {
			t.Errorf("no step names the mutant %q", m.what)
		}
	}
}

// mutantsOfSteps also checks that each step names its code and its invariant.
func mutantsOfSteps(t *testing.T, page string) (named []string) {
	for _, step := range strings.Split(page, "\n### ")[1:] {
		proof := stepProof.FindStringSubmatch(step)
		if proof == nil {
			title, _, _ := strings.Cut(step, "\n")
			t.Errorf("step %q lacks its code, its invariant or its mutants", title)
			continue
		}
		for _, name := range quoted.FindAllStringSubmatch(proof[1], -1) {
			named = append(named, name[1])
		}
	}
	return named
}

// functionsIn returns the functions of a Go file, with methods as Type.Method.
func functionsIn(t *testing.T, path string) (names []string) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name := function.Name.Name
		if function.Recv != nil {
			name = strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*") + "." + name
		}
		names = append(names, name)
	}
	return names
}
