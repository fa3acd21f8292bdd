package cmd_test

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
	"strconv"
	"strings"
	"testing"
)

// textReaders are the files that may search text, by reason.
var textReaders = map[string][]string{
	"systemd and the kernel say it only in words": {
		"agent/systemd/driver.go", "agent/systemd/tools/verify.go", "registry/apps/apply/verify.go",
		"cmd/clusterctl/internal/deploy/await/wait.go", "cmd/clusterctl/internal/deploy/await/rollback.go",
		"cmd/clusterctl/internal/command/remote/order.go", "agent/volume/requirements/requirements.go",
	},
	"restic, btrfs, nft, ssh and sudo have one exit code for many causes": {
		"agent/volume/restic/*.go", "agent/volume/pool/subvolume.go", "agent/network/bridge/saved.go",
		"registry/api/ssh.go", "cmd/clusterctl/internal/ssh/sshhost/dialer.go",
		"cmd/clusterctl/internal/ssh/sshmux/tunnel.go",
	},
	"etcd passes on only the text of a crash, of a log entry, and of the gate's refusal of a watch": {
		"registry/store/etcd/*.go", "registry/store/membership/fault.go",
	},
	"a server says only in words that it lacks a path": {"registry/api/unknownpath.go"},
	"a library has no typed error for it": {
		"agent/machine/gossip/delegates.go", "agent/service/proxy/certs/issuer.go", "agent/service/proxy/server.go",
		"cmd/clusterctl-compose/model/*.go", "cmd/internal/unitdir/layers.go", "cmd/clusterd-notify/failure.go",
	},
	"earlier releases have stored it only in words": {"registry/migrate/*.go"},
	"the result only changes the wording of a message": {
		"cmd/clusterctl/internal/cli/projectflags.go", "cmd/clusterctl/internal/command/journalcmd/events.go",
		"cmd/clusterctl/internal/command/remote/exec.go", "cmd/clusterctl/internal/deploy/unitfile/refusals.go",
		"registry/status/attention/group.go", "registry/status/volumestatus/volumebackups.go",
	},
}

// formatMarks look like phrases, but are fixed parts of a format, and are never reworded.
var formatMarks = []string{
	"magic", "header", "addressHeader", "standsAfter", "pinsHeader", `"compose run "`, `" --pull always "`, // in files
	"ourChain", "crashPrefix", "prestop.Failed", // in a rule's comment, a crash file and the journal
	"registry.WhyFleetStop", "unitcalls.OneOffMachineLost", "membership.DiskFull", // codes in records
}

// Messages may be reworded in any release, and they quote names that users choose.
func TestNoDecisionSearchesText(t *testing.T) {
	positions := token.NewFileSet()
	files := parseForTextSearches(t, positions)
	constants := textConstants{}
	for _, file := range files {
		constants.collect(file)
	}
	found := map[string][]ast.Expr{}
	for name, file := range files {
		if searches := constants.searchesIn(file); len(searches) > 0 {
			found[name] = searches
		}
	}
	for _, patterns := range textReaders {
		for _, pattern := range patterns {
			before := len(found)
			for name := range found {
				if matches, _ := path.Match(pattern, name); matches {
					delete(found, name)
				}
			}
			if len(found) == before {
				t.Errorf("%s searches no text; remove it from textReaders", pattern)
			}
		}
	}
	for _, searches := range found {
		for _, e := range searches {
			t.Errorf("%s: %s depends on wording; use a field, a typed error or an error ID", positions.Position(e.Pos()), types.ExprString(e))
		}
	}
}

func TestTextSearchesAreRecognized(t *testing.T) {
	for statement, want := range map[string]int{
		`strings.Contains(err.Error(), "timeout")`:     1,
		`strings.HasPrefix(o.GetReason(), beginning)`:  1,
		`strings.Cut(s, name+" is dead")`:              1,
		`bytes.Contains(b, []byte(words))`:             1,
		`strings.HasSuffix(s, a.words)`:                1,
		`strings.Contains(s, io.EOF.Error())`:          1,
		`regexp.MustCompile("^no such (.*)")`:          1,
		`pattern.MatchString(p.Message)`:               1,
		`_ = err.Error() == "EOF"`:                     1,
		`_ = a.words != u.Why`:                         1,
		`switch s.Reason { case "gave up", "": }`:      1,
		`slices.Contains(o.Notes, name+" has failed")`: 1,
		`strings.Cut(err.Error(), "\n")`:               0,
		`strings.HasPrefix(key, "units/")`:             0,
		`_ = err.Error() != logged`:                    0,
		`_ = s.Reason == ""`:                           0,
	} {
		source := `package a; const words = "gave up"; func f() { ` + statement + " }"
		file, err := parser.ParseFile(token.NewFileSet(), "a.go", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		constants := textConstants{}
		constants.collect(file)
		if got := len(constants.searchesIn(file)); got != want {
			t.Errorf("%s: got %d searches, want %d", statement, got, want)
		}
	}
}

// parseForTextSearches returns the product's files, by their paths in the module.
func parseForTextSearches(t *testing.T, positions *token.FileSet) map[string]*ast.File {
	ofTests := regexp.MustCompile(`_test\.go$|(test|testdata|sim)/`)
	files := map[string]*ast.File{}
	for _, top := range []string{"agent", "cmd", "engine", "registry", "unit"} {
		err := fs.WalkDir(os.DirFS(".."), top, func(name string, _ fs.DirEntry, err error) error {
			if err == nil && path.Ext(name) == ".go" && !ofTests.MatchString(name) {
				files[name], err = parser.ParseFile(positions, "../"+name, nil, parser.SkipObjectResolution)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

var (
	searchCall  = regexp.MustCompile(`^(strings|bytes)\.(Contains|(Has|Cut)(Prefix|Suffix)|Cut|(Last)?Index|EqualFold)$`)
	compileCall = regexp.MustCompile(`^(regexp\.(MustCompile|Compile|Match\w*)|lazy\.Regexp)$`)
	matchCall   = regexp.MustCompile(`\.(Match|Find|FindAll)String\w*$`)
	messageName = regexp.MustCompile(
		`(?i)\.Error\(\)|(reason|why|message|detail|notes?|failure|problem|waits|\.(what|full|next|fix|warning))[()]*$`)
	twoWords    = regexp.MustCompile(`[a-z]{2} [a-z]`)
	punctuation = regexp.MustCompile(`^\W+$`)
)

// textConstants are the values of string constants, by PACKAGE.NAME.
type textConstants map[string]string

func (c textConstants) collect(file *ast.File) {
	for node := range ast.Preorder(file) {
		declaration, is := node.(*ast.GenDecl)
		if !is || declaration.Tok != token.CONST {
			continue
		}
		for _, spec := range declaration.Specs {
			constant := spec.(*ast.ValueSpec)
			for i, value := range constant.Values {
				if constant.Type == nil { // with a type, it is a member of an enumeration
					c[file.Name.Name+"."+constant.Names[i].Name] += c.textOf(file, value)
				}
			}
		}
	}
}

// textOf joins the constant strings in an expression.
func (c textConstants) textOf(file *ast.File, e ast.Expr) (text string) {
	ast.Inspect(e, func(node ast.Node) bool {
		if part, is := node.(ast.Expr); is && slices.Contains(formatMarks, types.ExprString(part)) {
			return false
		}
		switch n := node.(type) {
		case *ast.BasicLit:
			value, _ := strconv.Unquote(n.Value) // empty for a number
			text += value
		case *ast.Ident:
			text += c[file.Name.Name+"."+n.Name]
		case *ast.SelectorExpr:
			text += c[types.ExprString(n)]
			return false
		}
		return true
	})
	return text
}

func isMessage(e ast.Expr) bool { return messageName.MatchString(types.ExprString(e)) }

// searchesIn returns the expressions that look for words in a message, or for a phrase anywhere.
func (c textConstants) searchesIn(file *ast.File) (found []ast.Expr) {
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.CallExpr:
			if c.isSearch(file, n) {
				found = append(found, n)
			}
		case *ast.BinaryExpr:
			compares := n.Op == token.EQL || n.Op == token.NEQ
			if compares && (c.isWordingOf(file, n.X, n.Y) || c.isWordingOf(file, n.Y, n.X)) {
				found = append(found, n)
			}
		case *ast.SwitchStmt:
			isWording := func(e ast.Expr) bool { return n.Tag != nil && c.isWordingOf(file, n.Tag, e) }
			for _, clause := range n.Body.List {
				if slices.ContainsFunc(clause.(*ast.CaseClause).List, isWording) {
					found = append(found, n.Tag)
				}
			}
		}
	}
	return found
}

// isWordingOf reports whether comparing subject with value depends on a message's wording.
func (c textConstants) isWordingOf(file *ast.File, subject, value ast.Expr) bool {
	if !isMessage(subject) {
		return false
	}
	text := c.textOf(file, value)
	if strings.Contains(types.ExprString(subject), ".Error()") {
		return text != ""
	}
	_, isOwnConstant := value.(*ast.Ident) // a package may use its own constants as an enumeration
	return twoWords.MatchString(text) && !isOwnConstant
}

func (c textConstants) isSearch(file *ast.File, call *ast.CallExpr) bool {
	switch name := types.ExprString(call.Fun); {
	case searchCall.MatchString(name):
		sought := c.textOf(file, call.Args[1])
		return twoWords.MatchString(sought) || slices.ContainsFunc(call.Args, isMessage) && !punctuation.MatchString(sought)
	case name == "slices.Contains":
		return c.isWordingOf(file, call.Args[0], call.Args[1])
	case compileCall.MatchString(name):
		return twoWords.MatchString(c.textOf(file, call.Args[0]))
	case matchCall.MatchString(name):
		return slices.ContainsFunc(call.Args, isMessage)
	}
	return false
}
