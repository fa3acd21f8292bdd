package cmd_test

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// folder is a row of the table of allowed imports. A package belongs to the most specific row that
// matches it. A pattern is a package, or with "/..." a package and all below it. Tests are not checked.
type folder struct {
	packages string // a pattern
	imports  string // patterns of this module that it may import, apart from its own and unit/...
	links    string // names from the list restricted, which it may depend on, directly or not
}

const (
	client  = "net exec http protobuf " // what any client of the API needs
	member  = client + "peercalls "     // the same on a machine of the cluster
	etcd    = "etcd grpc prometheus "   // etcd's client and what it brings
	ctl     = client + "cobra engine "  // clusterctl asks engine/advice about a saved cluster
	daemon  = member + etcd + "dbus btrfs cdi reconciler "
	nsrun   = "agent/linux/... agent/network/... agent/runtime/... agent/service cmd/release "
	ctlBase = "registry/... cmd/internal/... cmd/release cmd/clusterctl/internal/cli/... "
)

var folders = []folder{
	{"unit/...", "", ""},
	{"unit/lib/...", "", ""},

	{"registry/...", "", member},
	{"registry/api/...", "registry/volume/history", "net exec http"},
	{"registry/api/apitest", "registry registry/api", client},
	{"registry/store/etcd/...", "registry/...", member + etcd},
	{"registry/store/etcdproxy/...", "registry/...", member + etcd},
	{"registry/server/...", "registry/...", member + "server prometheus"},

	// The engine and the agent meet only in the cluster store.
	{"engine/...", "registry/...", member + "engine"},
	{"engine/placement/...", "registry/...", "protobuf engine"},
	{"engine/metrics", "engine registry/...", member + "engine prometheus"},

	// The reconciler knows hooks only as a list, and a hook reaches it only through hook.Env.
	{"agent", "registry/... agent/hook agent/machine/... agent/runtime/... agent/systemd/pods", member},
	{"agent/...", "registry/...", member},
	{"agent/hook/...", "registry/... agent/...", member + "btrfs cdi"},
	{"agent/linux/...", "registry/volume/space registry/api", "net exec http"},
	{"agent/runtime/...", "agent/linux/... agent/network agent/service", "exec cdi"},
	{"agent/image/...", "agent/linux/...", "net exec http"},
	{"agent/image/verifier", "agent/image/...", client + "sigstore grpc"},
	{"agent/network/...", "registry/... agent/linux/...", client},
	{"agent/volume/...", "registry/... agent/...", member + "btrfs cdi"},
	{"agent/systemd", "registry/... agent/...", member + "dbus reconciler"},
	{"agent/service", "agent/runtime/outputpipe", "exec"},
	{"agent/service/proxy/...", "registry/... agent/ingress/... agent/network agent/service/backends/channel " +
		"agent/volume/replica/confirm", client + "proxy"},
	{"agent/service/confirmrelay", "registry/... agent/...", member + "btrfs"}, // it shares the replicator's TLS clients
	{"agent/service/replicator/...", "registry/... agent/...", member + "btrfs cdi dbus reconciler"},

	{"cmd/...", "", "net cobra"},
	{"cmd/internal/...", "registry/... agent/linux/...", client},
	{"cmd/clusterctl/...", ctlBase + "cmd/manual", ctl},
	{"cmd/clusterctl/internal/cli/...", ctlBase + "engine/advice cmd/clusterctl/internal/ssh/...", ctl},
	{"cmd/clusterctl/internal/deploy/...", ctlBase + "agent/image/... agent/linux/...", ctl},
	{"cmd/clusterctl/internal/ssh/...", ctlBase + "agent/doctor agent/network/...", ctl},
	{"cmd/clusterctl/internal/command/...", ctlBase + "cmd/clusterctl/... agent/doctor agent/image/... " +
		"agent/linux/... agent/network/... functional/lab/...", ctl},
	{"cmd/clusterctl-compose/...", "registry/... cmd/internal/...", client + "compose"},
	{"cmd/clusterd", "registry/... engine/... agent/... cmd/...", daemon + "engine server cobra"},
	{"cmd/clusterd/internal/...", "registry/... agent/... cmd/internal/...", daemon},
	{"cmd/clusterd/internal/node", "registry/... engine/... agent/... cmd/...", daemon + "engine server"},
	{"cmd/clusterd-ingress", "registry/... agent/ingress agent/service/proxy/... cmd/release", client + "proxy"},
	{"cmd/clusterd-notify", "registry/calls/delivery cmd/release", "net exec http chat"},
	{"cmd/clusterd-tunnel", "agent/linux/kernelwatch cmd/release", "net"},
	{"cmd/nsrun/...", nsrun + "agent/image/... agent/migrate agent/service/healthd/...", "exec"},
	{"cmd/nsrun-device", nsrun, "exec cdi"},
	{"cmd/nsrun-image/...", nsrun + "agent/image/...", client + "sigstore grpc"},
	{"cmd/nsrun-network", nsrun + "agent/service/floatingip agent/service/ipv6ports", "net exec"},
	{"cmd/nsrun-output", nsrun + "agent/service/outputd", "exec"},

	// Functional tests see only the programs.
	{"functional/...", "agent/network/...", client + etcd + "compose"},
	{"functional/lab/...", nsrun + "cmd/nsrun/systemd cmd/package/needrestart", "net exec http"},
}

// restricted is the code that a folder may depend on only if its row says so, and the reason.
var restricted = map[string]struct{ packages, reason string }{
	"net":        {"net", "unit files are read without I/O, and nsrun must start in about a millisecond"},
	"exec":       {"os/exec", "unit files are read without I/O"},
	"http":       {"net/http/...", "small programs stay small"},
	"protobuf":   {"google.golang.org/protobuf/...", "the public client and nsrun know no stored records"},
	"etcd":       {"go.etcd.io/etcd/...", "what uses the Store must run on any implementation of it"},
	"grpc":       {"google.golang.org/grpc/...", "only etcd's protocol uses it"},
	"dbus":       {"github.com/godbus/dbus/...", "D-Bus stays in agent/systemd"},
	"prometheus": {"github.com/prometheus/...", "its initialization would be a sixth of clusterctl's start"},
	"cobra":      {"github.com/spf13/cobra/...", "flags and subcommands stay in the programs"},
	"compose":    {"github.com/compose-spec/...", "it would double the time that a program takes to start"},
	"cdi":        {"tags.cncf.io/...", "nsrun-device reads CDI files, so that other starts don't pay for that"},
	"sigstore":   {"github.com/sigstore/...", "only nsrun-image verifies signatures; the library is large"},
	"chat":       {"github.com/nicholas-fedor/...", "the library can hang, so it has a process of its own"},
	"peercalls":  {"registry/calls", "only machines make these calls"},
	"server":     {"registry/server/...", "clients and the leader's tasks work without the API server"},
	"engine":     {"engine/...", "only the leader and clusterctl's simulations place units"},
	"reconciler": {"agent", "features attach to the agent, and never drive it"},
	"btrfs":      {"agent/volume/pool", "only a machine's own services touch its pool"},
	"proxy":      {"agent/service/proxy/...", "the proxy faces the internet, in a program of its own without root"},
}

// matches reports whether one of the patterns, which are separated by spaces, covers a package.
func matches(patterns, pkg string) bool {
	pkg = strings.TrimPrefix(pkg, module)
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		tree, isTree := strings.CutSuffix(pattern, "/...")
		return pkg == tree || isTree && strings.HasPrefix(pkg, tree+"/")
	})
}

// folderOf returns the most specific row for a package of this module.
func folderOf(pkg string) (best folder) {
	for _, f := range folders {
		if module+f.packages == pkg {
			return f
		}
		if matches(f.packages, pkg) && len(f.packages) > len(best.packages) {
			best = f
		}
	}
	return best
}

// chain returns the shortest chain of imports from a package to one of the patterns; nil if there is none.
func chain(graph map[string][]string, from, patterns string) []string {
	seen := map[string]bool{from: true}
	for chains := [][]string{{from}}; len(chains) > 0; chains = chains[1:] {
		shorter := chains[0]
		for _, next := range graph[shorter[len(shorter)-1]] {
			if seen[next] {
				continue
			}
			seen[next] = true
			longer := append(slices.Clone(shorter), next)
			if matches(patterns, next) {
				return longer
			}
			chains = append(chains, longer)
		}
	}
	return nil
}

// reached returns the names of the restricted code that a package depends on. known has earlier results.
func reached(graph map[string][]string, pkg string, known map[string]map[string]bool) map[string]bool {
	if known[pkg] != nil {
		return known[pkg]
	}
	names := map[string]bool{}
	for _, imported := range graph[pkg] {
		maps.Copy(names, reached(graph, imported, known))
		for name, r := range restricted {
			if matches(r.packages, imported) {
				names[name] = true
			}
		}
	}
	known[pkg] = names
	return names
}

func TestImportsRunOneWay(t *testing.T) {
	graph := imports(t)
	known := map[string]map[string]bool{}
	used := map[folder]bool{}
	for _, pkg := range slices.Sorted(maps.Keys(graph)) {
		if !strings.HasPrefix(pkg, module) {
			continue
		}
		f := folderOf(pkg)
		used[f] = true
		for _, imported := range graph[pkg] {
			if !f.mayImport(imported) {
				t.Errorf("%s imports %s, which the row %s does not allow", pkg, imported, f.packages)
			}
		}
		for name := range reached(graph, pkg, known) {
			if r := restricted[name]; !slices.Contains(strings.Fields(f.links), name) {
				t.Errorf("%s: %s", r.reason, strings.Join(chain(graph, pkg, r.packages), " imports "))
			}
		}
	}
	for _, f := range folders {
		if !used[f] {
			t.Errorf("no package belongs to the row %s", f.packages)
		}
	}
}

func (f folder) mayImport(pkg string) bool {
	isOurs := strings.HasPrefix(pkg, module)
	isStandard := !strings.Contains(strings.Split(pkg, "/")[0], ".")
	switch f.packages {
	case "unit/...": // public, and needs no other module
		return isStandard || matches("unit/...", pkg)
	case "unit/lib/...": // every program links it
		return isStandard || matches("unit/lib/... golang.org/x/sys/... golang.org/x/text/...", pkg)
	}
	return !isOurs || matches("unit/... "+f.packages+" "+f.imports, pkg)
}

func TestPureDecisionsImportNoIO(t *testing.T) {
	const impure = "agent/... context log/... math/rand/... net/... os/... sync/..."
	graph := imports(t)
	for _, pkg := range []string{"agent/service/replicator/protocol", "registry/apps/deploy"} {
		if len(graph[module+pkg]) == 0 {
			t.Errorf("there is no package %s", pkg)
		}
		for _, imported := range graph[module+pkg] {
			if matches(impure, imported) {
				t.Errorf("%s imports %s; leave locks and I/O to its callers", pkg, imported)
			}
		}
	}
}

func TestPackagesAreNamedForWhatTheyProvide(t *testing.T) {
	for pkg := range imports(t) {
		if strings.HasPrefix(pkg, module) && matches("util utils common helper helpers misc base pkg", path.Base(pkg)) {
			t.Errorf("%s: name a package for what it provides", pkg)
		}
	}
}
