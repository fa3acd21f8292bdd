package trialrun

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// socketsBelow returns the sockets at or below a path, relative to it. They lead to live services
// even through a read-only mount.
func socketsBelow(ctx context.Context, source string) (sockets []string) {
	root, _ := filepath.EvalSymlinks(source) // what root can't read, the container can't reach
	_ = filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if name == "/proc" || name == "/sys" {
			return fs.SkipDir
		}
		if err == nil && e.Type() == fs.ModeSocket {
			below, _ := filepath.Rel(root, name)
			sockets = append(sockets, below)
		}
		return ctx.Err()
	})
	return sockets
}

// liveSockets returns the sockets through which a service could reach others, except those of systemd
// that every service needs. A socket of a container is only in the kernel's list of its own network.
func liveSockets(ctx context.Context) (sockets []string) {
	for _, below := range socketsBelow(ctx, "/run") {
		sockets = append(sockets, filepath.Join("/run", below))
	}
	table, _ := os.ReadFile("/proc/net/unix") // most are in /run anyway
	for line := range strings.Lines(string(table)) {
		if _, name, isPath := strings.Cut(strings.TrimSpace(line), " /"); isPath {
			sockets = append(sockets, filepath.Clean("/"+name))
		}
	}
	sockets = slices.DeleteFunc(sockets, func(socket string) bool {
		info, err := os.Lstat(socket)
		isNeeded := socket == "/run/systemd/notify" || slices.ContainsFunc(
			[]string{"/run/systemd/journal/", "/run/systemd/userdb/", "/run/systemd/inaccessible/", "/run/host/"},
			func(dir string) bool { return strings.HasPrefix(socket, dir) })
		return isNeeded || err != nil || info.Mode().Type() != fs.ModeSocket
	})
	return slices.Compact(slices.Sorted(slices.Values(sockets)))
}
