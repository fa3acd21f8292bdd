package listing

import (
	"cmp"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// symbol is a top-level name in a directory. Without types, a call doesn't show whose method it
// means, so the symbol of a method has no directory.
type symbol struct{ dir, name string }

// declaration is a function, method, type, variable or constant.
type declaration struct {
	symbol   symbol
	receiver symbol // zero unless it is a method
	doc      *ast.CommentGroup
	isTest   bool

	uses                    []symbol
	targets, debianPackages []string
}

type declarations map[symbol][]*declaration

var testName = regexp.MustCompile(`^(Test|Fuzz|Example|Benchmark)($|\P{Ll})`)

func declarationsOf(name string, file *ast.File) (all []*declaration) {
	in := scope{dir: path.Dir(name), imports: map[string]string{}}
	for _, spec := range file.Imports {
		dir := strings.TrimPrefix(stringOf(spec.Path), Module)
		local := cmp.Or(spec.Name, ast.NewIdent(path.Base(dir)))
		in.imports[local.Name] = dir
	}
	for _, top := range file.Decls {
		switch top := top.(type) {
		case *ast.FuncDecl:
			d := in.declare(top.Name, top.Doc, top)
			if top.Recv != nil {
				d.symbol.dir = ""
				d.receiver = in.declare(top.Name, nil, top.Recv.List[0].Type).uses[0]
			} else if strings.HasSuffix(name, "_test.go") {
				d.isTest = testName.MatchString(top.Name.Name) && top.Name.Name != "TestMain"
			}
			all = append(all, d)
		case *ast.GenDecl:
			for _, spec := range top.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					all = append(all, in.declare(spec.Name, cmp.Or(spec.Doc, top.Doc), spec))
				case *ast.ValueSpec:
					for _, each := range spec.Names {
						all = append(all, in.declare(each, cmp.Or(spec.Doc, top.Doc), spec))
					}
				}
			}
		}
	}
	return all
}

// scope resolves the names in one file.
type scope struct {
	dir     string
	imports map[string]string // directories by their local names
}

func (s scope) declare(name *ast.Ident, doc *ast.CommentGroup, body ast.Node) *declaration {
	d := &declaration{symbol: symbol{s.dir, name.Name}, doc: doc, targets: strings.Fields(marksOf(doc)[Needs])}
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Field: // its names declare, and use nothing
			ast.Inspect(node.Type, visit)
			return false
		case *ast.Ident:
			if node != name && node.Name != "_" {
				d.uses = append(d.uses, symbol{s.dir, node.Name})
			}
		case *ast.SelectorExpr:
			d.uses = append(d.uses, s.resolve(node))
			ast.Inspect(node.X, visit)
			return false
		case *ast.CallExpr:
			s.noteNeed(d, node)
		}
		return true
	}
	ast.Inspect(body, visit)
	return d
}

// resolve returns zero for an expression that is no name.
func (s scope) resolve(e ast.Expr) symbol {
	switch e := e.(type) {
	case *ast.Ident:
		return symbol{s.dir, e.Name}
	case *ast.SelectorExpr:
		if left, isName := e.X.(*ast.Ident); isName {
			return symbol{s.imports[left.Name], e.Sel.Name}
		}
		return symbol{name: e.Sel.Name}
	}
	return symbol{}
}

// noteNeed records the last argument of needs.Built and needs.Program, if that is a literal.
func (s scope) noteNeed(d *declaration, call *ast.CallExpr) {
	if len(call.Args) == 0 {
		return
	}
	asked := strings.Fields(stringOf(call.Args[len(call.Args)-1]))
	switch s.resolve(call.Fun) {
	case symbol{"functional/testutil/needs", "Built"}:
		d.targets = append(d.targets, asked...)
	case symbol{"functional/testutil/needs", "Program"}:
		d.debianPackages = append(d.debianPackages, asked...)
	}
}

// stringOf returns "" for anything but a string literal.
func stringOf(e ast.Expr) (text string) {
	if literal, isLiteral := e.(*ast.BasicLit); isLiteral {
		text, _ = strconv.Unquote(literal.Value)
	}
	return text
}

// findNeeds fills in what the code that t can reach asks for. A method counts once both its name
// and its type are in use. That can find too much, which only costs time. If it finds too little,
// the test skips, and make test-all fails.
func (all declarations) findNeeds(t *Test) {
	used := map[symbol]bool{}
	awaitingType := map[symbol][]*declaration{}
	var use func(symbol)
	use = func(s symbol) {
		if used[s] {
			return
		}
		used[s] = true
		for _, d := range slices.Concat(all[s], awaitingType[s]) {
			if d.receiver != (symbol{}) && !used[d.receiver] {
				awaitingType[d.receiver] = append(awaitingType[d.receiver], d)
				continue
			}
			t.Targets = append(t.Targets, d.targets...)
			t.DebianPackages = append(t.DebianPackages, d.debianPackages...)
			for _, next := range d.uses {
				use(next)
			}
		}
	}
	use(symbol{t.Package, t.Name})
	t.Targets = Set(t.Targets, strings.Fields(t.Marks[Needs]))
	t.DebianPackages = Set(t.DebianPackages)

	const seeds = "engine/sim/seeds"
	choosesOwnSeeds := used[symbol{name: "Tell"}] || t.Package == seeds
	t.IsSimulation = used[symbol{seeds, "Each"}] || used[symbol{seeds, "Simulation"}] && !choosesOwnSeeds
}

// takesTurns reports whether the TestMain of a package calls cluster.Main.
func (all declarations) takesTurns(dir string) bool {
	return slices.ContainsFunc(all[symbol{dir, "TestMain"}], func(d *declaration) bool {
		return slices.Contains(d.uses, symbol{"functional/harness/cluster", "Main"})
	})
}

// Set returns the words of all lists, sorted and each once.
func Set(lists ...[]string) []string {
	words := slices.Concat(lists...)
	slices.Sort(words)
	return slices.Compact(words)
}
