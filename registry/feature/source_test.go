package feature

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/release"
)

var (
	signalName = regexp.MustCompile(`^(Get)?((Overlay|Ingress|Probe|Path)Software|Takes(Reboots|Barriers|Grants))$|` +
		`^Fact(SubPaths|Limits|OneOffs|RouteOptions|RouteConfirm|Regroups|SetNames)$`)
	signalText = regexp.MustCompile(`^"(volume-(subpaths|limits|groups)|route-(options|confirm)|one-offs|set-names)=`)
	leaderFlag = regexp.MustCompile(`^(Get)?(Rollouts|Reboots|Choices|Releases|Overlays|Ingress|Notifies|Mutes|` +
		`Operations|OneOffs|Backups|Protects)$`)
	// comparison matches a test for a version string, for a number, or for a fact that all newer machines have.
	comparison = regexp.MustCompile(`^\S*Software(\(\))? [!=]= \S*Software(\(\))?$|^feature\.Of\w+\(.*\) [<>=!]+ \d+$|` +
		`^\S*Fact(Images|Worker|Links|Fencing)\] [!=]= ""$`)
)

// mayNameSignals are the files outside this package that may, with their reasons.
var mayNameSignals = map[string]string{
	"registry/machine.go":                      "it declares the facts, and lets MachineMetadata= ask for them",
	"cmd/clusterctl-compose/convert/oneoff.go": "it writes MachineMetadata=, by which a leader of 0.4 places the unit",
}

// judgements returns the expressions in which a file judges releases by itself.
func judgements(t *testing.T, name, source string) (found []string) {
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	hasLeader := strings.Contains(source, "Leader]") || strings.Contains(source, "*registry.Leader")
	for node := range ast.Preorder(file) {
		judges := false
		switch n := node.(type) {
		case *ast.Ident:
			judges = signalName.MatchString(n.Name)
		case *ast.BasicLit:
			judges = signalText.MatchString(n.Value)
		case *ast.BinaryExpr:
			judges = n.Op.Precedence() == token.EQL.Precedence() && comparison.MatchString(types.ExprString(n))
		case *ast.SelectorExpr:
			of := types.ExprString(n.X)
			isFlag := hasLeader && leaderFlag.MatchString(n.Sel.Name) && !slices.Contains([]string{"feature", "registry"}, of)
			judges = isFlag || of == "feature" && n.Sel.Name == "Define"
		}
		if judges {
			found = append(found, types.ExprString(node.(ast.Expr)))
		}
	}
	return found
}

func TestOnlyThisPackageJudgesReleases(t *testing.T) {
	tree := os.DirFS("../..")
	check := func(name string, _ fs.DirEntry, err error) error {
		isOurs := path.Dir(name) == "registry/feature" || path.Dir(name) == "engine/sim/mutants"
		isProduct := path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") && !strings.HasSuffix(name, ".pb.go")
		if err != nil || isOurs || !isProduct {
			return err
		}
		source, err := fs.ReadFile(tree, name)
		switch found := judgements(t, name, string(source)); {
		case len(found) > 0 && mayNameSignals[name] == "":
			t.Errorf("%s has %q; add a row to registry/feature/table.go, and ask for that", name, found)
		case len(found) == 0 && mayNameSignals[name] != "":
			t.Errorf("%s needs no exception any more", name)
		}
		return err
	}
	for _, top := range []string{"agent", "cmd", "engine", "registry", "unit"} {
		if err := fs.WalkDir(tree, top, check); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEachKindOfJudgementIsFound(t *testing.T) {
	for _, expression := range []string{
		`m.GetIngressSoftware()`,
		`report.TakesGrants`,
		`m.Facts[registry.FactOneOffs]`,
		`m.Facts[registry.FactImages] != ""`,
		`"volume-limits=yes"`,
		`m.Learner.Software == m.GetSoftware()`,
		`registry.Lookup[registry.Leader](view, key).Mutes`,
		`feature.OfMachine(m) < 4`,
		`feature.Define(row)`,
	} {
		if len(judgements(t, "a.go", "package a; var _ = "+expression)) == 0 {
			t.Errorf("%s passes", expression)
		}
	}
}

func TestTheNumberIsThatOfThePackages(t *testing.T) {
	if !strings.HasPrefix(release.Number, Current.String()+".") {
		t.Errorf("Current is %v, but the source is release %s", Current, release.Number)
	}
}
