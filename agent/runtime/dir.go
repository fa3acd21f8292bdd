package runtime

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

// Dir is where containers live, and what they are started with. Any number of
// processes may use it at once.
type Dir struct {
	*store.Dir
	network Network // nil: there is no bridge

	reader func() (conn int, err error) // connects to the machine's reader of output
}

// NewDir returns the containers kept under data, their live state under run.
// Neither need exist yet.
func NewDir(data, run string) *Dir { return &Dir{Dir: store.New(data, run)} }

// Package store defines what is kept of a container. A Spec uses some of those types.
type (
	Container = store.Container
	Record    = store.Record
	Volume    = store.Volume
	Tmpfs     = store.Tmpfs
	Security  = store.Security
)

// details returns what is kept of p.
func (p *Plan) details() store.Details {
	s := p.Spec
	return store.Details{
		Env: s.Env, SecretFiles: s.SecretFiles, User: s.User, WorkDir: s.WorkDir, Hostname: s.Hostname, CapAdd: s.CapAdd, CapDrop: s.CapDrop,
		Tmpfs: s.Tmpfs, ReadOnly: s.ReadOnly, HostIDs: s.HostIDs, Init: s.Init,
		Groups: s.Groups, Caps: uint64(p.Caps),
	}
}

// SystemDir is root's; without root each user has their own. NSRUN_DIR in the
// environment puts everything below that directory instead, for trying things.
func SystemDir() (*Dir, error) { return systemDir(os.Geteuid(), os.Getenv, os.ReadFile) }

func systemDir(uid int, env func(string) string, read func(string) ([]byte, error)) (*Dir, error) {
	if dir := env("NSRUN_DIR"); dir != "" {
		return NewDir(dir, filepath.Join(dir, "run")), nil
	}
	if uid == 0 {
		return NewDir("/var/lib/nsrun", "/run/nsrun"), nil
	}
	// A relative path would mean another directory for each working directory.
	data, run := env("XDG_DATA_HOME"), env("XDG_RUNTIME_DIR")
	if !filepath.IsAbs(data) {
		home, err := homeOf(uid, env("HOME"), read)
		if err != nil {
			return nil, err
		}
		data = filepath.Join(home, ".local/share")
	}
	if !filepath.IsAbs(run) {
		run = filepath.Join(data, "nsrun", "run") // liveness is judged by start time, so it may outlast a boot
		return NewDir(filepath.Join(data, "nsrun"), run), nil
	}
	return NewDir(filepath.Join(data, "nsrun"), filepath.Join(run, "nsrun")), nil
}

// homeOf returns home, what the environment says, if that is of use, or else what
// /etc/passwd has for uid. / is what systemd and many files give when there is no home.
func homeOf(uid int, home string, read func(string) ([]byte, error)) (string, error) {
	if !isHome(home) {
		passwd, _ := read("/etc/passwd") // without it nobody is known
		home = ""
		if entry := find(passwd, 7, func(f []string) bool { return f[2] == strconv.Itoa(uid) }); entry != nil {
			home = entry[5]
		}
	}
	if !isHome(home) {
		return "", fmt.Errorf("no home directory is known for user %d; set HOME or NSRUN_DIR", uid)
	}
	return home, nil
}

func isHome(dir string) bool { return filepath.IsAbs(dir) && filepath.Clean(dir) != "/" }
