package api

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each ID has its line in the list, says what to do, and is used by some error.
func TestErrorsHaveIDs(t *testing.T) {
	listed := map[ID]Kind{}
	for _, k := range Kinds() {
		if listed[k.ID].ID != "" || k.Means == "" || k.Do == "" || k.Exit == 0 || k.status == 0 {
			t.Errorf("%+v comes twice, or lacks something", k)
		}
		listed[k.ID] = k
	}
	file, err := parser.ParseFile(token.NewFileSet(), "problem.go", nil, 0)
	must(t, err)
	code := source(t, ".", "../status", "../status/*", "../version", "../apps/*", "../server/*", "../server/*/*",
		"../../cmd/clusterctl/*", "../../cmd/clusterctl/internal/*", "../../cmd/clusterctl/internal/*/*")
	named := 0
	for _, decl := range file.Decls {
		consts, ok := decl.(*ast.GenDecl)
		if !ok || consts.Tok != token.CONST {
			continue
		}
		for _, spec := range consts.Specs {
			constant := spec.(*ast.ValueSpec)
			name := constant.Names[0].Name
			if constant.Type == nil {
				continue // an exit code
			}
			if id := ID(strings.Trim(constant.Values[0].(*ast.BasicLit).Value, `"`)); listed[id].ID == "" {
				t.Errorf("%s is not in the list", id)
			}
			if named++; !strings.Contains(code, name+".Errorf(") && !strings.Contains(code, "ID: "+name) && !strings.Contains(code, ".ID = "+name) {
				t.Errorf("no error is made with %s", name)
			}
		}
	}
	if named < 5 {
		t.Errorf("only %d IDs were read from the source", named)
	}
}

// source is the code of these directories, without tests.
func source(t *testing.T, dirs ...string) string {
	var all strings.Builder
	for _, dir := range dirs {
		files, _ := filepath.Glob(filepath.Join(dir, "*.go"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			if !strings.HasSuffix(file, "_test.go") {
				all.Write(text)
			}
		}
	}
	return all.String()
}

func TestExitCodeGivesAMissingID(t *testing.T) {
	if id := IDOf(&Problem{Exit: ExitRefused}); id != "refused" {
		t.Errorf("got %s", id)
	}
	if p := ProblemOf(NoSuchUnit.Errorf("%s: none", "a.service")); p.Body().ID != NoSuchUnit || p.Exit != ExitUnknown {
		t.Errorf("got %+v", p.Body())
	}
}
