package executable

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// ProbedMax is how many programs a cluster asks its machines for. Together with pathBytesMax, it
// keeps a machine's answers within one record.
const ProbedMax = 200

const pathBytesMax = 255

// Need is the program that a service needs of its machine. Zero: none is known.
type Need struct {
	// Path is absolute, or a name that is looked for in [SearchPath].
	Path string
	// InState says that the program is in a StateDirectory=, which can move with the service.
	InState bool
}

// SearchPath returns the directories in which systemd looks for a program without a path.
func SearchPath() []string {
	return []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}
}

// IsName says whether a probe's subject is a program without a path. The name of a device has a slash.
func IsName(subject string) bool { return !strings.Contains(subject, "/") }

// Of returns the need of the unit n. f is its file as systemd gets it, and o are its options.
func Of(f *unit.File, n unit.Name, o *unit.Options) Need {
	program := firstProgram(f, n)
	if program == "" || isEverywhere(program) || o.Global {
		return Need{}
	}
	if hasOwnFiles(f) || mayBeProvided(f, n, o) {
		return Need{}
	}
	isAbove := func(dir string) bool { return strings.HasPrefix(program, dir+"/") }
	if isAbove(bundle.ProgramsDir) { // it travels with the unit
		return Need{}
	}
	if isAbove("/run") || slices.ContainsFunc(o.HostPaths(), isAbove) { // HostPath= has its own rules
		return Need{}
	}
	return Need{Path: program, InState: !o.Fresh && slices.ContainsFunc(stateDirectories(f, n), isAbove)}
}

// firstProgram returns the first program of a start that does more than prepare directories or
// wait. Any later one may be its work. Empty: the start can succeed without it, or it is not known.
func firstProgram(f *unit.File, n unit.Name) string {
	for _, key := range []string{"ExecCondition", "ExecStartPre", "ExecStart"} {
		for _, v := range f.Values("Service", key) {
			prefixes, argv, err := unit.SplitCommand(v.Text)
			if err != nil || strings.Contains(prefixes, "|") {
				return ""
			}
			hasMoreCommands := slices.Contains(strings.Fields(v.Text), ";")
			if isStandard(argv[0], preparing) && !hasMoreCommands {
				continue
			}
			if key == "ExecCondition" || strings.Contains(prefixes, "-") {
				return ""
			}
			return expand(n, argv[0])
		}
	}
	return ""
}

// expand returns nothing for a program that travels with the unit, or that only a machine can name.
func expand(n unit.Name, written string) string {
	program, err := n.Expand(written)
	if err != nil || len(program) > pathBytesMax || strings.ContainsAny(program, "$%") {
		return ""
	}
	if path.IsAbs(program) {
		return path.Clean(program)
	}
	if IsName(program) {
		return program
	}
	return ""
}

// preparing are the standard programs that install no other.
var preparing = strings.Fields("[ chgrp chmod chown echo false mkdir rm rmdir sleep test touch true")

// ubiquitous are the other programs that every machine of a cluster is taken to have.
var ubiquitous = strings.Fields(`bash cat clusterctl clusterd cp dash date env find flock install ln logger mount mv nice
	nsrun nsrun-image nsrun-network printf sh systemctl systemd-run tail tar timeout`)

func isStandard(program string, names []string) bool {
	inSearchPath := IsName(program) || slices.Contains(SearchPath(), path.Dir(program))
	return inSearchPath && slices.Contains(names, path.Base(program))
}

// isEverywhere spares the common programs a question to every machine. /bin and /sbin are the base system.
func isEverywhere(program string) bool {
	dir := path.Dir(program)
	if dir == "/bin" || dir == "/sbin" || path.Base(program) == "nsrun" {
		return true
	}
	return isStandard(program, preparing) || isStandard(program, ubiquitous)
}

// hasOwnFiles says whether a service may see other programs than its machine does.
func hasOwnFiles(f *unit.File) bool {
	keys := []string{
		"RootDirectory", "RootImage", "BindPaths", "BindReadOnlyPaths", "MountImages",
		"ExtensionImages", "ExtensionDirectories", "ExecSearchPath",
	}
	return slices.ContainsFunc(keys, func(key string) bool { return len(f.Values("Service", key)) > 0 })
}

// mayBeProvided says whether a service brings along a unit that could install or mount its program.
func mayBeProvided(f *unit.File, n unit.Name, o *unit.Options) bool {
	mounts := len(f.Values("Unit", "RequiresMountsFor")) + len(f.Values("Unit", "WantsMountsFor"))
	if mounts > 0 || len(o.MachineOf) > 0 {
		return true
	}
	return slices.ContainsFunc(f.Dependencies(n), func(d unit.Dependency) bool {
		starts := slices.Contains([]string{"Requires", "Wants", "BindsTo", "Upholds"}, d.Kind)
		isNetwork := slices.ContainsFunc(o.Networks, func(network unit.Network) bool { return network.Service() == d.Unit })
		return starts && !isNetwork && d.Unit.Type() != "socket" && !isSystemTarget(d.Unit)
	})
}

// isSystemTarget says whether a unit is one of systemd's targets that only tell the progress of a boot.
func isSystemTarget(n unit.Name) bool {
	return slices.Contains([]unit.Name{
		"basic.target", "local-fs.target", "multi-user.target", "network.target", "network-online.target",
		"nss-lookup.target", "nss-user-lookup.target", "time-sync.target",
	}, n)
}

func stateDirectories(f *unit.File, n unit.Name) (dirs []string) {
	for _, v := range f.Values("Service", "StateDirectory") {
		text, _ := n.Expand(v.Text) // what only the machine can expand matches no program
		for word := range strings.FieldsSeq(text) {
			name, _, _ := strings.Cut(word, ":")
			dirs = append(dirs, path.Join("/var/lib", name), path.Join("/var/lib/private", name))
		}
	}
	return dirs
}
