package cmd_test

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"testing"
)

// TestClientCompilesForMacOS checks the types of the client and of all that it imports, as they
// are on macOS. go build and go vet would also compile them, which takes many times as long.
//
//test:slow make lint runs it
func TestClientCompilesForMacOS(t *testing.T) {
	t.Setenv("GOOS", "darwin")
	t.Setenv("GOARCH", "arm64")
	t.Setenv("CGO_ENABLED", "0")
	const linuxOnly = "functional/... agent/runtime/... github.com/google/nftables/... github.com/vishvananda/netlink/..."
	set := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range listPackages(t, "./cmd/clusterctl", "./cmd/clusterctl-compose", "./registry/api/...", "./unit/...") {
		if p.ImportPath == "unsafe" {
			continue
		}
		if p.Error != nil {
			t.Fatal(p.Error.Err)
		}
		for _, imported := range p.Imports {
			if matches(linuxOnly, imported) && !matches(linuxOnly, p.ImportPath) {
				t.Errorf("%s imports %s; only a file for Linux may do that", p.ImportPath, imported)
			}
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		config := types.Config{Importer: importsOf{p, checked}, IgnoreFuncBodies: p.Standard, Error: func(err error) { t.Error(err) }}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, set, files, nil) // config.Error has reported each error
	}
}

// importsOf finds a package's imports among the packages that were checked before it.
type importsOf struct {
	pkg     listedPackage
	checked map[string]*types.Package
}

func (i importsOf) Import(path string) (*types.Package, error) {
	return i.checked[cmp.Or(i.pkg.ImportMap[path], path)], nil
}
