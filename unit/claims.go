package unit

import (
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// Claim is something that a unit uses by a name which other units could use, too.
type Claim struct {
	Kind ClaimKind
	Name string // with its specifiers
	Line int
}

// ClaimKind says what a [Claim] is about, as a message calls it.
type ClaimKind string

// The kinds of claims.
const (
	ClaimRead      ClaimKind = "path that is read"
	ClaimWritten   ClaimKind = "path"
	ClaimVolume    ClaimKind = "volume"
	ClaimNetwork   ClaimKind = "network"
	ClaimContainer ClaimKind = "container"
	ClaimSecret    ClaimKind = "secret"
	ClaimHost      ClaimKind = "DNS name"
)

// managedTrees are where systemd makes the directories that a setting names.
var managedTrees = map[string]struct{ path, specifier string }{
	"StateDirectory": {"/var/lib/", "%S/"}, "CacheDirectory": {"/var/cache/", "%C/"}, "LogsDirectory": {"/var/log/", "%L/"},
	"RuntimeDirectory": {"/run/", "%t/"}, "ConfigurationDirectory": {"/etc/", "%E/"},
}

// ManagedTree returns where systemd makes the directories of StateDirectory= or one of its kin:
// as a path and as a specifier, each with a slash at its end. For other keys both are empty.
func ManagedTree(key string) (path, specifier string) {
	return managedTrees[key].path, managedTrees[key].specifier
}

// Claims are the names that a unit uses, and the absolute paths of its machine, as far as its
// rendered file says. The kernel's trees, such as /dev, and external volumes are left out.
func (f *File) Claims(n Name) []Claim {
	var all []Claim
	for _, section := range []string{"Service", "Socket", clusterSection} {
		for _, key := range f.Keys(section) {
			for _, v := range f.Values(section, key) {
				claimsOf(key, v.Text, func(kind ClaimKind, names ...string) {
					for _, name := range names {
						if kind == ClaimRead || kind == ClaimWritten {
							name = claimedPath(HostPathsOf(f).clean(name))
						}
						if name != "" && !strings.Contains(name, "$") {
							all = append(all, Claim{kind, name, v.Line})
						}
					}
				})
			}
		}
	}
	if optionLine(f, ExternalVolumeKey) != 0 {
		o, _ := f.Options(n) // a unit with wrong options doesn't run
		all = slices.DeleteFunc(all, func(c Claim) bool {
			name, _ := n.Expand(c.Name) // a name that can't be expanded is no volume's
			return c.Kind == ClaimVolume && slices.Contains(o.ExternalVolumes(), name)
		})
	}
	for _, s := range f.Secrets(n) {
		if s.ForBackup && f.AppliedAs() != "" {
			continue // a copy shares the repository, where its volumes have their own names
		}
		all = append(all, Claim{ClaimSecret, s.Name, s.Line})
	}
	if called, ok := n.Called(); ok {
		all = append(all, Claim{ClaimHost, called, 1})
	}
	return all
}

// claimedPath returns a clean path; empty: it is no path that a unit could own.
func claimedPath(p string) string {
	if top, _, _ := strings.Cut(strings.TrimPrefix(p, "/"), "/"); !IsDirectory(p) || slices.Contains([]string{"", "dev", "proc", "sys"}, top) {
		return ""
	}
	return p
}

// claimsOf finds the claims of one setting.
func claimsOf(key, value string, add func(ClaimKind, ...string)) {
	switch {
	case strings.HasPrefix(key, "Exec"):
		commandClaims(value, add)
	case managedTrees[key].path != "":
		for _, dir := range pathsIn(value) {
			add(ClaimWritten, managedTrees[key].path+dir)
		}
	case key == "ReadWritePaths", key == "BindPaths":
		add(ClaimWritten, pathsIn(value)...)
	case key == "BindReadOnlyPaths":
		add(ClaimRead, pathsIn(value)...)
	case key == "PIDFile", strings.HasPrefix(key, "Listen"):
		add(ClaimWritten, value)
	case key == "StandardOutput", key == "StandardError":
		_, file, _ := strings.Cut(value, ":")
		add(ClaimWritten, file)
	case key == "Name":
		add(ClaimHost, value)
	}
}

// devicePath returns a path that stands for the device of a volume. That of an NFS export has its server.
func devicePath(device string, args []string) string {
	server, export, isExport := strings.Cut(device, ":/")
	if !isExport {
		return device
	}
	if _, options, has := strings.Cut(strings.Join(args, ","), "addr="); has && server == "" {
		server, _, _ = strings.Cut(options, ",")
	}
	return "//" + server + "/" + export // as an SMB share is written
}

func commandClaims(command string, add func(ClaimKind, ...string)) {
	add(ClaimWritten, madeDirectories(command)...)
	add(ClaimVolume, slices.Concat(mountedVolumes(allMounts(command)), createdVolume(command))...)
	add(ClaimContainer, flagValues(command, "name")...)
	if _, args := containerVerb(command); len(args) > 2 && args[0] == "network" && args[1] == "create" {
		add(ClaimNetwork, args[len(args)-1])
	} else if len(createdVolume(command)) > 0 {
		for _, arg := range args {
			if _, device, ok := strings.Cut(arg, "device="); ok {
				add(ClaimWritten, devicePath(device, args))
			}
		}
	}
	for _, v := range binds(command) {
		if v.ReadOnly {
			add(ClaimRead, v.Source)
		} else {
			add(ClaimWritten, v.Source)
		}
	}
}

// binds returns a container's bind mounts.
func binds(command string) (volumes []docker.Volume) {
	read := docker.Reader{Open: func(part string) bool { return strings.ContainsAny(part, "%$") }}
	for _, g := range allMounts(command) {
		var v docker.Volume
		if g.Name == "volume" { // what nsrun would refuse is reported by Check
			v, _ = read.Volume(g.Value)
		} else {
			v, _, _ = read.Mount(g.Value)
		}
		if v.Source != "" {
			volumes = append(volumes, v)
		}
	}
	return volumes
}
