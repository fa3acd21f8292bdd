package cmd_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/clusterd/clusterd/"

// imports reads who imports whom, of this module's packages and all they need;
// tests are left out.
func imports(t *testing.T) map[string][]string {
	t.Helper()
	graph := map[string][]string{}
	for _, p := range listPackages(t, "./...") {
		graph[p.ImportPath] = p.Imports
	}
	return graph
}

// listedPackage is what go list says of a package.
type listedPackage struct {
	ImportPath, Dir  string
	Standard         bool
	GoFiles, Imports []string
	ImportMap        map[string]string
	Error            *struct{ Err string }
}

// listPackages lists packages and all that they need, each after its imports.
func listPackages(t *testing.T, patterns ...string) []listedPackage {
	t.Helper()
	var stderr bytes.Buffer
	list := exec.Command("go", append([]string{"list", "-e", "-deps", "-json=ImportPath,Dir,Standard,GoFiles,Imports,ImportMap,Error"}, patterns...)...)
	list.Dir, list.Stderr = "..", &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	var all []listedPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

// sources parses the Go files of a directory of this module, without its tests.
func sources(t *testing.T, dir string) (files []*ast.File, lines int) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	set := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files, lines = append(files, file), lines+set.File(file.Pos()).LineCount()
	}
	return files, lines
}

func TestMainPackagesAreSmall(t *testing.T) {
	const linesMax = 1500
	for pkg := range imports(t) {
		dir, ours := strings.CutPrefix(pkg, module)
		if !ours || dir == "cmd/nsrun" {
			continue
		}
		if files, lines := sources(t, dir); lines > linesMax && files[0].Name.Name == "main" {
			t.Errorf("%s has %d lines, more than %d; move a subject into a package of its own", dir, lines, linesMax)
		}
	}
}

func TestTypesHaveFewMethods(t *testing.T) {
	const methodsMax = 70
	// Its indexes are shared for speed, so it stays one type. Lower the ceiling when you remove a method.
	ceilings := map[string]int{"engine/placement.Cluster": 450}
	counts := map[string]int{}
	for pkg := range imports(t) {
		if dir, ours := strings.CutPrefix(pkg, module); ours {
			for _, receiver := range receiversIn(t, dir) {
				counts[dir+"."+receiver]++
			}
		}
	}
	for name, count := range counts {
		if most := cmp.Or(ceilings[name], methodsMax); count > most {
			t.Errorf("%s has %d methods, more than %d; give a subject a type of its own", name, count, most)
		}
	}
	for name, ceiling := range ceilings {
		if counts[name] < ceiling {
			t.Errorf("%s has only %d methods; lower its ceiling", name, counts[name])
		}
	}
}

// receiversIn returns the receiver's type of each hand-written method in a directory.
func receiversIn(t *testing.T, dir string) (receivers []string) {
	files, _ := sources(t, dir)
	for _, file := range slices.DeleteFunc(files, ast.IsGenerated) {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				name, _, _ := strings.Cut(types.ExprString(f.Recv.List[0].Type), "[")
				receivers = append(receivers, strings.TrimPrefix(name, "*"))
			}
		}
	}
	return receivers
}

var listedFolder = regexp.MustCompile(`(?m)^//   - ([\w-]+(?:, [\w-]+)*)`)

func TestTopLevelFoldersAreDescribed(t *testing.T) {
	const childrenMax = 15
	for _, top := range []string{"unit", "registry", "engine", "agent", "cmd", "functional"} {
		doc, readErr := os.ReadFile(filepath.Join("..", top, "doc.go"))
		entries, listErr := os.ReadDir(filepath.Join("..", top))
		if err := errors.Join(readErr, listErr); err != nil {
			t.Fatal(err)
		}
		_, section, _ := strings.Cut(string(doc), "// # Folders\n")
		section, _, _ = strings.Cut(section, "// # ")
		var children, described []string
		for _, e := range entries {
			if e.IsDir() && e.Name() != "testdata" {
				children = append(children, e.Name())
			}
		}
		for _, item := range listedFolder.FindAllStringSubmatch(section, -1) {
			described = append(described, strings.Split(item[1], ", ")...)
		}
		slices.Sort(described)
		if !slices.Equal(children, described) || len(children) > childrenMax {
			t.Errorf("%s has the folders %v, and its doc.go describes %v; want the same, and at most %d",
				top, children, described, childrenMax)
		}
	}
}

func TestProgramsCompileNoPatternsAtTheirStart(t *testing.T) {
	graph := imports(t)
	for pkg := range graph {
		dir, ours := strings.CutPrefix(pkg, module)
		linked := func(program string) bool { return chain(graph, module+program, dir) != nil }
		if !ours || !slices.Contains(graph[pkg], "regexp") || !linked("cmd/clusterctl") && !linked("cmd/clusterd") {
			continue
		}
		files, _ := sources(t, dir)
		for _, file := range files {
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncDecl, *ast.FuncLit:
					return false
				case *ast.CallExpr:
					if types.ExprString(n.Fun) == "regexp.MustCompile" {
						t.Errorf("%s compiles %s at every start of a program; use lazy.Regexp", dir, types.ExprString(n.Args[0]))
					}
				}
				return true
			})
		}
	}
}
