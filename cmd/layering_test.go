// Package cmd_test checks which packages the packages of this module import, and that
// programs and central types stay small.
package cmd_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/clusterd/clusterd/"

// ban says that packages of must not depend on packages like banned. Patterns
// ending in /... mean a package and all below it.
type ban struct {
	of      string
	except  []string
	banned  []string
	allowed []string // of banned
	direct  bool     // only imports of its own count, not those of what it imports
	reason  string
}

func bans() []ban {
	etcd := []string{"go.etcd.io/etcd/..."}
	dbus := []string{"github.com/godbus/dbus/...", "github.com/coreos/go-systemd/v22/dbus/..."}
	var commands []string
	for _, name := range strings.Fields("accesscmd backupcmd grantcmd imagecmd inspect journalcmd labcmd machinecmd notifycmd remote secretcmd unitcmd volumecmd webcmd") {
		commands = append(commands, "cmd/clusterctl/internal/"+name)
	}
	return []ban{
		{of: "unit/...", banned: []string{"net", "os/exec"}, reason: "a unit file is read without any I/O"},
		{of: "unit/...", banned: []string{"registry/...", "engine/...", "agent/...", "cmd/...", "functional/..."}, reason: "imports run cmd, engine and agent, registry, unit, and never back"},
		{of: "registry/...", banned: []string{"engine/...", "agent/...", "cmd/...", "functional/..."}, reason: "the registry declares the interfaces it needs, and cmd/clusterd wires them"},
		{of: "registry/...", except: []string{"registry/store/etcd/...", "registry/store/etcdproxy/..."}, banned: etcd,
			reason: "what uses the Store must run on any of them"},
		{of: "registry/server/...", except: []string{"registry/server"}, banned: []string{"registry/server"}, reason: "handlers get a handler.Env, never the Server"},
		{of: "registry/api/...", banned: []string{"registry/server/..."}, reason: "a client declares and makes calls without the server"},
		{of: "engine/...", except: []string{"engine/sim/..."}, banned: []string{"agent/..."}, reason: "engine and agent meet in the registry"},
		{of: "engine/...", banned: etcd, reason: "the engine knows the Store only"},
		{of: "engine/...", banned: dbus, reason: "the engine never speaks to a systemd"},
		{of: "engine/...", banned: []string{"cmd/...", "functional/..."}, reason: "imports run one way"},
		{of: "agent/...", banned: []string{"engine/..."}, reason: "engine and agent meet in the registry"},
		{of: "agent/...", banned: etcd, reason: "the agent knows the Store only"},
		{of: "agent/...", except: []string{"agent/systemd/..."}, banned: dbus, direct: true, reason: "D-Bus stays in agent/systemd"},
		{of: "agent/...", banned: []string{"cmd/...", "functional/..."}, reason: "imports run one way"},
		{of: "agent", banned: []string{"agent/hook/..."}, allowed: []string{"agent/hook"}, reason: "the agent knows hooks only as a list, which cmd/clusterd/internal/node makes"},
		{of: "agent/hook/...", banned: slices.Concat(dbus, []string{"agent", "agent/systemd"}), reason: "a hook reaches the agent only through hook.Env, and starts no unit"},
		{of: "agent/systemd/tools", banned: slices.Concat(dbus, []string{"agent"}), reason: "it runs systemd's programs; D-Bus and plans are the driver's"},
		{
			of: "agent/service/replicator/protocol", direct: true,
			banned: []string{"agent/...", "context", "log/...", "math/rand/...", "net/...", "os/...", "sync/..."},
			reason: "the decisions of replication are pure; the keeper has the locks and the I/O",
		},
		{of: "unit/lib/atomicfile", banned: []string{"agent/...", "registry/...", "unit/...", "golang.org/..."},
			allowed: []string{"golang.org/x/sys/unix"}, reason: "every program replaces files with it"},
		{of: "agent/linux/kernelwatch", banned: []string{"github.com/...", "golang.org/...", "net"}, allowed: []string{"golang.org/x/sys/unix"}, reason: "nsrun links it, and must start in about a millisecond"},
		{of: "unit/lib/backoff", banned: []string{"github.com/...", "golang.org/...", "net"}, reason: "nsrun links it, and must start in about a millisecond"},
		{of: "agent/service", banned: []string{"registry/...", "agent/runtime/...", "agent/network/...", "net"},
			allowed: []string{"unit/lib/atomicfile"}, reason: "nsrun, doctor and the lab read declarations without the services' code"},
		{of: "agent/...", banned: []string{"cmd/clusterd/internal/catalog"}, reason: "only clusterd links the code of all services"},
		{of: "cmd/clusterctl/...", banned: []string{"cmd/clusterd/internal/catalog"}, reason: "only clusterd links the code of all services"},
		{of: "cmd/clusterd-ingress", banned: slices.Concat(etcd, dbus, []string{"agent", "agent/runtime/...", "engine/...", "registry/server/...", "google.golang.org/grpc/..."}), reason: "the proxy faces the internet, and sees the cluster only through the relay"},
		{of: "cmd/clusterd", banned: []string{"agent/service/proxy/..."}, reason: "the proxy is a program of its own, without root"},
		{of: "cmd/...", except: []string{"cmd/clusterd-notify"}, banned: []string{"github.com/nicholas-fedor/..."}, reason: "only clusterd-notify talks to chat and mail servers; the library takes no context, and can hang"},
		{of: "cmd/clusterd-tunnel", banned: []string{"agent/...", "registry/...", "unit/...", "net/http/..."}, allowed: []string{"agent/linux/kernelwatch"}, reason: "the tunnel stays small, and outlives upgrades of all other programs"},
		{of: "cmd/nsrun", banned: slices.Concat(etcd, dbus, []string{"google.golang.org/grpc/...", "net/http/..."}), reason: "nsrun must start in about a millisecond"},
		{of: "cmd/nsrun", banned: []string{"tags.cncf.io/..."}, reason: "nsrun-device reads CDI files, so that other starts don't pay for the library"},
		{of: "cmd/...", except: []string{"cmd/nsrun-image"}, banned: []string{"github.com/sigstore/..."}, reason: "only nsrun-image verifies signatures; the library is large and slows a program's start"},
		{of: "cmd/clusterctl/...", banned: slices.Concat(etcd, []string{"google.golang.org/grpc/..."}), reason: "clusterctl sees the cluster through the API"},
		{of: "cmd/clusterctl/...", banned: []string{"engine", "engine/placement/...", "engine/sim/..."}, direct: true, reason: "clusterctl sees the cluster through the API; of a saved one engine/advice answers"},
		{of: "cmd/...", except: []string{"cmd/clusterctl-compose/..."}, banned: []string{"github.com/compose-spec/..."}, reason: "compose-go would double the time that a program takes to start"},
		{of: "cmd/clusterctl/...", banned: []string{"github.com/prometheus/..."}, reason: "its initialization would be a sixth of clusterctl's start"},
		{of: "cmd/clusterctl/...", banned: []string{"registry/server/..."}, reason: "what a list says comes from registry/status, also of a saved cluster"},
		{of: "cmd/clusterctl/...", banned: []string{"registry/calls"}, reason: "only machines make these calls"},
		{of: "cmd/clusterctl/internal/cli", banned: commands, reason: "commands import what they share, and never the other way"},
		{of: "cmd/clusterctl/internal/cli/output", banned: commands, reason: "commands import what they share, and never the other way"},
		{of: "registry/apps/deploy", banned: []string{"cmd/..."}, reason: "any client can plan a deployment"},
		{of: "registry/apps/deploy", banned: []string{"os/...", "net/...", "context"}, direct: true, reason: "a deployment is planned and judged without any I/O"},
		{of: "cmd/clusterd/...", except: []string{"cmd/clusterd", "cmd/clusterd/internal/node"}, banned: []string{"cmd/clusterd/internal/node", "engine/...", "registry/server/...", "agent/systemd/..."}, reason: "only package node wires clusterd's parts together"},
		{of: "cmd/clusterd/...", except: []string{"cmd/clusterd"}, banned: []string{"github.com/spf13/cobra"}, direct: true, reason: "flags and subcommands stay in clusterd's main package"},
		{of: "functional/...", banned: []string{"engine/...", "registry/..."}, allowed: []string{"unit/lib/atomicfile"},
			reason: "functional tests see only the binaries"},
		{of: "functional/...", except: []string{"functional/lab/..."}, banned: []string{"agent/runtime/..."}, direct: true, reason: "functional tests see only the binaries"},
	}
}

// like says whether a package is meant by a pattern, which names one of this
// module's when its first part has no dot and is one of its directories.
func like(pkg, pattern string) bool {
	tree, all := strings.CutSuffix(pattern, "/...")
	switch first, _, _ := strings.Cut(tree, "/"); first {
	case "unit", "registry", "engine", "agent", "cmd", "functional":
		tree = module + tree
	}
	return pkg == tree || all && strings.HasPrefix(pkg, tree+"/")
}

func likeAny(pkg string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return like(pkg, p) })
}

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

// chain is the shortest way from a package to one that is banned; nil when
// there is none.
func chain(graph map[string][]string, from string, b ban) []string {
	seen := map[string]bool{from: true}
	for ways := [][]string{{from}}; len(ways) > 0; ways = ways[1:] {
		way := ways[0]
		for _, next := range graph[way[len(way)-1]] {
			if seen[next] {
				continue
			}
			seen[next] = true
			longer := append(slices.Clone(way), next)
			if likeAny(next, b.banned) && !likeAny(next, b.allowed) {
				return longer
			}
			if !b.direct {
				ways = append(ways, longer)
			}
		}
	}
	return nil
}

func TestImportsRunOneWay(t *testing.T) {
	graph := imports(t)
	for pkg := range graph {
		if !strings.HasPrefix(pkg, module) {
			continue
		}
		if name := path.Base(pkg); slices.Contains([]string{"util", "utils", "common", "helper", "helpers", "misc", "base", "pkg"}, name) {
			t.Errorf("%s: name a package for what it provides, not %s", pkg, name)
		}
		for _, b := range bans() {
			if !like(pkg, b.of) || likeAny(pkg, b.except) {
				continue
			}
			if way := chain(graph, pkg, b); way != nil {
				t.Errorf("%s: %s", b.reason, strings.Join(way, " imports "))
			}
		}
		if like(pkg, "unit/...") {
			for _, imported := range graph[pkg] {
				if strings.Contains(strings.SplitN(imported, "/", 2)[0], ".") && !like(imported, "unit/...") {
					t.Errorf("package unit needs the standard library only: %s imports %s", pkg, imported)
				}
			}
		}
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
		file, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution)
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

func TestCentralTypesHaveFewMethods(t *testing.T) {
	const methodsMax = 70
	for dir, name := range map[string]string{"agent": "Agent", "registry/server": "Server", "engine": "index"} {
		files, _ := sources(t, dir)
		methods := 0
		for _, file := range files {
			for _, decl := range file.Decls {
				if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil && strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") == name {
					methods++
				}
			}
		}
		if methods == 0 || methods > methodsMax {
			t.Errorf("%s: %s has %d methods, want 1 to %d; give a feature a type of its own", dir, name, methods, methodsMax)
		}
	}
}

func TestProgramsCompileNoPatternsAtTheirStart(t *testing.T) {
	graph := imports(t)
	for pkg := range graph {
		dir, ours := strings.CutPrefix(pkg, module)
		linked := func(program string) bool { return chain(graph, module+program, ban{banned: []string{pkg}}) != nil }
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
