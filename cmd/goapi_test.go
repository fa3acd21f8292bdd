//test:norace it starts go, which would compile the packages a third way, with cgo
package cmd_test

import (
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/registry/pki"
)

var release = flag.String("release", "", "add the Go API of the source tree in this directory to "+releasedAPI)

const releasedAPI = "testdata/goapi.txt"

// TestReleasedGoAPIStays checks that programs which import a release's registry/api or unit
// still compile. After a release, add its names: go test ./cmd -run GoAPI -release "$PWD"
func TestReleasedGoAPIStays(t *testing.T) {
	text, err := os.ReadFile(releasedAPI)
	if err != nil {
		t.Fatal(err)
	}
	released := strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
	if *release != "" {
		released = slices.AppendSeq(released, maps.Keys(goAPI(t, *release)))
		slices.Sort(released)
		released = slices.Compact(released)
		if err := os.WriteFile(releasedAPI, []byte(strings.Join(released, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	present := goAPI(t, "..")
	for _, line := range released {
		if !present[line] {
			t.Errorf("released, and missing or changed: %s", line)
		}
	}
}

// Calls between machines may change in any release, so they don't belong in a public package.
func TestCallsBetweenMachinesAreNotPublic(t *testing.T) {
	for _, name := range callsBetweenMachines(t, "registry/api") {
		t.Errorf("api.%s is a call between machines; declare it in registry/calls", name)
	}
	if len(callsBetweenMachines(t, "registry/calls")) == 0 {
		t.Error("not even the calls of registry/calls were found")
	}
}

func callsBetweenMachines(t *testing.T, dir string) (names []string) {
	files, _ := sources(t, dir)
	for _, file := range files {
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && isBetweenMachines(spec) {
				names = append(names, spec.Names[0].Name)
			}
		}
	}
	return names
}

// isBetweenMachines reports whether spec declares a call below /local, or one that no person may make.
func isBetweenMachines(spec *ast.ValueSpec) bool {
	fields := map[string]string{}
	for node := range ast.Preorder(spec) {
		if field, ok := node.(*ast.KeyValueExpr); ok {
			fields[types.ExprString(field.Key)] = types.ExprString(field.Value)
		}
	}
	allows := func(role string) bool { return strings.Contains(fields["Allow"], role) }
	forPeople := slices.ContainsFunc([]string{"ForAdmins", "ForOperators", "ForViewers", "ForDeployers"}, allows)
	return strings.HasPrefix(fields["Path"], `"/local/`) || fields["Allow"] != "" && !forPeople
}

// goAPI describes the public packages of a source tree, and the types of the module's other
// packages that they expose.
func goAPI(t *testing.T, dir string) declarations {
	t.Helper()
	public := []string{module + "registry/api", module + "unit"}
	list := exec.Command("go", append([]string{"list", "-export", "-f", "{{.Export}}"}, public...)...)
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	archives := strings.Split(string(out), "\n")
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(archives[slices.Index(public, path)])
	})
	all := declarations{}
	for _, path := range public {
		pkg, err := compiled.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			if object := pkg.Scope().Lookup(name); object.Exported() {
				all.add(object)
			}
		}
	}
	return all
}

// declarations has a line for each name, field and method, so that additions change no line.
type declarations map[string]bool

// packageName is the path of a package within the module.
func packageName(p *types.Package) string { return strings.TrimPrefix(p.Path(), module) }

// releasedSpelling gives the types of package apitypes the names that released programs use.
var releasedSpelling = strings.NewReplacer(
	"registry/api/apitypes.Role", "registry/pki.Role",
	"registry/api/apitypes.", "registry.",
)

// These lines compile only while the released names are aliases of the same types.
var (
	_ apitypes.Finding    = registry.Finding(0)
	_ apitypes.MachineID  = registry.MachineID("")
	_ apitypes.Reason     = registry.Reason{}
	_ apitypes.ReasonKind = registry.ReasonKind("")
	_ apitypes.Revision   = registry.Revision(0)
	_ apitypes.Role       = pki.Role("")
)

func (d declarations) add(object types.Object) {
	name := releasedSpelling.Replace(packageName(object.Pkg()) + "." + object.Name())
	switch object.(type) {
	case *types.Const:
		d[name+" const "+d.describe(object.Type())] = true
	case *types.Var:
		d[name+" var "+d.describe(object.Type())] = true
	case *types.Func:
		d[name+" "+d.describe(object.Type())] = true
	case *types.TypeName:
		if !d[name+" type"] {
			d[name+" type"] = true
			d.addMembers(name, object.Type())
		}
	}
}

func (d declarations) addMembers(name string, typ types.Type) {
	if fields, ok := typ.Underlying().(*types.Struct); ok {
		for field := range fields.Fields() {
			if field.Exported() {
				d[name+"."+field.Name()+" field "+d.describe(field.Type())] = true
			}
		}
	} else {
		d[name+" is "+d.describe(typ.Underlying())] = true // a further method breaks an interface, too
	}
	for prefix, receiver := range map[string]types.Type{"": typ, "(pointer) ": types.NewPointer(typ)} {
		for method := range types.NewMethodSet(receiver).Methods() {
			if method.Obj().Exported() {
				d[name+"."+method.Obj().Name()+" "+prefix+d.describe(method.Type())] = true
			}
		}
	}
}

// describe writes a type without the names of parameters, and adds the module's types in it.
func (d declarations) describe(typ types.Type) string {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if pkg := typ.Obj().Pkg(); pkg != nil && strings.HasPrefix(pkg.Path(), module) && typ.Obj().Exported() {
			d.add(typ.Obj())
		}
		for argument := range typ.TypeArgs().Types() {
			d.describe(argument)
		}
	case *types.Signature:
		params := d.describe(typ.Params())
		if typ.Variadic() {
			params += "..."
		}
		return fmt.Sprintf("func(%s) (%s)", params, d.describe(typ.Results()))
	case *types.Tuple:
		var each []string
		for v := range typ.Variables() {
			each = append(each, d.describe(v.Type()))
		}
		return strings.Join(each, ", ")
	case *types.Map:
		d.describe(typ.Key())
		d.describe(typ.Elem())
	case interface{ Elem() types.Type }:
		d.describe(typ.Elem())
	}
	return releasedSpelling.Replace(types.TypeString(types.Unalias(typ), packageName))
}
