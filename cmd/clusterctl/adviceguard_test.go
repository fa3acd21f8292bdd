//go:build linux

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/nextstep"
)

// remoteAdvice are the functions whose sentences reach a problem's next step through a record.
var remoteAdvice = map[string][]string{
	"agent/service/proxy/certs":        {"failureOf"},
	"agent/service/proxy/dns01":        {"setAgain"},
	"agent/service/replicator":         {"checkSeries", "openRepository"},
	"engine/controller/network":        {"awaitedText"},
	"engine/controller/volume/regroup": {"unite", "merge", "join"},
	"engine/controller/volume/replica": {"obstacle"},
	"registry/status/expiry":           {"Advice"},
	"registry/ingress":                 {"Explain"},
	"registry/ingress/signing":         {"NeedsDNS01", "OutsideLimit"},
	"registry/server/ingress/routes":   {"dropAdvice", "readPasswords"},
	"registry/status/volumestatus":     {"pauseForWitness", "goAlone"},
	"registry/server/ingress/certificates": {
		"byDNS01", "credentials", "fromAuthority", "fromSecret", "warnOfExpiry",
	},
}

// adviceSite is a command in the source, up to its first variable part.
type adviceSite struct{ function, command string }

// TestAllAdviceHasACase wants as many cases for a function's command as the function has places
// that advise it.
func TestAllAdviceHasACase(t *testing.T) {
	sites, followed := adviceSites(), map[adviceSite]int{}
	var labs strings.Builder
	for _, path := range must(filepath.Glob("../../functional/e2e/*/*_test.go")) {
		labs.Write(must(os.ReadFile(path)))
	}
	for _, c := range adviceCases() {
		for site := range c.follows(t, sites, labs.String()) {
			followed[site]++
		}
	}
	for site, places := range sites {
		if followed[site] < len(places) {
			t.Errorf("%s advises %q at %v, and %d cases follow that; see testdata/advice/README.md", site.function, site.command, places, followed[site])
		}
	}
	t.Logf("%d places advise a command", len(slices.Concat(slices.Collect(maps.Values(sites))...)))
}

// follows returns the sites whose advice a case follows, and checks that it looks at the outcome.
func (c adviceCase) follows(t *testing.T, sites map[adviceSite][]string, labs string) map[adviceSite]bool {
	found, function, problem, unchecked := map[adviceSite]bool{}, "", "", false
	for _, line := range c.lines {
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "from":
			function = rest
		case "problem":
			problem = rest
		case "ends", "says":
			unchecked = false
		case "follow":
			if unchecked = c.lab == ""; c.lab != "" && !labFollows(labs, c.lab, problem) {
				t.Errorf("%s: functional lacks %s, or a call of AdviceEnds or AdviceShows with this problem", c.title, c.lab)
			}
			for _, args := range nextstep.Commands(rest) {
				site := closestSite(sites, function, "clusterctl "+strings.Join(args, " "))
				if found[site] = true; site.command == "" {
					t.Errorf("%s: %s does not advise %q", c.title, function, args)
				}
			}
		}
	}
	if unchecked {
		t.Errorf("%s: follow needs ends or says after it", c.title)
	}
	return found
}

func labFollows(source, test, problem string) bool {
	call := regexp.MustCompile(`diagnosis\.Advice(Ends|Shows)\(.*` + regexp.QuoteMeta(problem))
	return strings.Contains(source, "func "+test+"(") && call.MatchString(source)
}

func closestSite(sites map[adviceSite][]string, function, command string) (closest adviceSite) {
	for site := range sites {
		if site.function == function && strings.HasPrefix(command, site.command) && len(site.command) > len(closest.command) {
			closest = site
		}
	}
	return closest
}

// adviceSites finds the commands in all of package attention, in the functions that have a type
// of problem that status lists, and in remoteAdvice.
func adviceSites() map[adviceSite][]string {
	problemType := regexp.MustCompile(
		`\b(api\.CopyProblem|api\.PathFault|backupcalls\.ScheduleProblem|(ingress|overlay)\.Problem)\b`)
	sites := map[adviceSite][]string{}
	for dir, files := range productSources() {
		all := dir == "registry/status/attention"
		if !all && remoteAdvice[dir] == nil && !slices.ContainsFunc(slices.Collect(maps.Values(files)), problemType.Match) {
			continue
		}
		s := adviceScan{sites: sites, positions: token.NewFileSet(), texts: map[string][]ast.Node{}, seen: map[ast.Node]bool{}}
		var roots []*ast.FuncDecl
		for path, text := range files {
			for _, f := range s.parse(path, text) {
				source := text[s.positions.Position(f.Pos()).Offset:s.positions.Position(f.End()).Offset]
				if all || problemType.Match(source) || slices.Contains(remoteAdvice[dir], f.Name.Name) {
					roots = append(roots, f)
				}
			}
		}
		for _, f := range roots {
			s.function(f)
		}
	}
	return sites
}

// productSources returns the files by directory and path.
func productSources() map[string]map[string][]byte {
	all, tree := map[string]map[string][]byte{}, os.DirFS("../..")
	for _, top := range []string{"agent", "engine", "registry"} {
		must(top, fs.WalkDir(tree, top, func(path string, _ fs.DirEntry, err error) error {
			if dir := filepath.Dir(path); strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				if all[dir] == nil {
					all[dir] = map[string][]byte{}
				}
				all[dir][path] = must(fs.ReadFile(tree, path))
			}
			return err
		}))
	}
	return all
}

// adviceScan searches one package. It goes by names, since checking types would take seconds.
type adviceScan struct {
	sites     map[adviceSite][]string
	positions *token.FileSet
	texts     map[string][]ast.Node // the package's constants, and its functions that return a string
	seen      map[ast.Node]bool
}

func (s adviceScan) parse(path string, text []byte) (functions []*ast.FuncDecl) {
	isString := func(f *ast.Field) bool { return types.ExprString(f.Type) == "string" }
	for _, declaration := range must(parser.ParseFile(s.positions, path, text, parser.SkipObjectResolution)).Decls {
		noteConstants(s.texts, declaration)
		if f, is := declaration.(*ast.FuncDecl); is && f.Body != nil {
			functions = append(functions, f)
			if f.Type.Results != nil && slices.ContainsFunc(f.Type.Results.List, isString) {
				call := f.Name.Name + "()"
				if f.Recv != nil {
					call = "." + call
				}
				s.texts[call] = append(s.texts[call], f)
			}
		}
	}
	return functions
}

func noteConstants(texts map[string][]ast.Node, n ast.Node) (isConstant bool) {
	d, is := n.(*ast.GenDecl)
	if !is || d.Tok != token.CONST {
		return false
	}
	for _, spec := range d.Specs {
		for i, value := range spec.(*ast.ValueSpec).Values {
			texts[spec.(*ast.ValueSpec).Names[i].Name] = []ast.Node{value}
		}
	}
	return true
}

// function notes the commands in f, and in the functions that give it strings. Each use of a constant counts.
func (s adviceScan) function(f *ast.FuncDecl) {
	if s.seen[f] {
		return
	}
	s.seen[f] = true
	texts, command := maps.Clone(s.texts), regexp.MustCompile(`clusterctl( [a-z-]+)*`)
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			text, _ := strconv.Unquote(n.Value) // a number has no command
			for _, found := range command.FindAllString(text, -1) {
				site := adviceSite{f.Name.Name, found}
				s.sites[site] = append(s.sites[site], s.positions.Position(n.Pos()).String())
			}
		case *ast.KeyValueExpr:
			return types.ExprString(n.Key) != "What"
		case *ast.AssignStmt:
			return len(n.Lhs) > 1 || !strings.HasSuffix(types.ExprString(n.Lhs[0]), ".What")
		case *ast.Ident:
			values := texts[n.Name]
			delete(texts, n.Name) // as in: const a = other.a
			for _, value := range values {
				ast.Inspect(value, visit)
			}
			texts[n.Name] = values
		case *ast.CallExpr:
			name := types.ExprString(n.Fun)
			if name == "strings.Contains" { // it looks for advice, and gives none
				return false
			}
			for _, called := range texts[name[max(0, strings.LastIndex(name, ".")):]+"()"] {
				s.function(called.(*ast.FuncDecl))
			}
		}
		return !noteConstants(texts, n)
	}
	ast.Inspect(f.Body, visit)
}
