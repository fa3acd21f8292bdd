package runtime

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestMountsAt(t *testing.T) {
	const info = `21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
30 21 0:40 / /srv rw - nfs4 box:/srv rw
31 30 0:41 / /srv/a rw - tmpfs none rw
32 30 0:42 / /srv/with\040blank rw master:2 - fuse.sshfs x rw
33 21 0:43 / /srvx rw - xfs x rw
34 30 0:44 / /srv/a rw - btrfs none rw
broken
`
	for file, want := range map[string]string{
		"/":                 "[{/ ext4} {/srv nfs4} {/srv/a tmpfs} {/srv/with blank fuse.sshfs} {/srvx xfs} {/srv/a btrfs}]",
		"/srv":              "[{/srv nfs4} {/srv/a tmpfs} {/srv/with blank fuse.sshfs} {/srv/a btrfs}]",
		"/srv/":             "[{/srv nfs4} {/srv/a tmpfs} {/srv/with blank fuse.sshfs} {/srv/a btrfs}]",
		"/srv/a/b":          "[{/srv/a/b btrfs}]",
		"/srv/with blank/x": "[{/srv/with blank/x fuse.sshfs}]",
		"/home":             "[{/home ext4}]",
	} {
		var got []string
		for _, m := range mountsAt(mounttable.Parse(info), path.Clean(file)) {
			got = append(got, fmt.Sprintf("{%s %s}", m.Point, m.Type))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %s, want %s", file, got, want)
		}
	}
}

func TestEverybodys(t *testing.T) {
	for _, row := range []struct {
		what string
		mode uint32
		want bool
	}{
		{"a time zone", unix.S_IFREG | 0o644, true},
		{"a secret", unix.S_IFREG | 0o640, false},
		{"/proc", unix.S_IFDIR | 0o555, true},
		{"root's directory", unix.S_IFDIR | 0o755, true},
		{"one that is closed", unix.S_IFDIR | 0o700, false},
		{"one for all", unix.S_IFDIR | 0o1777, true},
		{"a socket for all", unix.S_IFSOCK | 0o666, true},
		{"root's socket", unix.S_IFSOCK | 0o755, false},
	} {
		if got := worldAccessible(row.mode); got != row.want {
			t.Errorf("%s: %v, want %v", row.what, got, row.want)
		}
	}
}

// Whose ids a container has: its own, except for one that needs the machine's.
func TestMachinesIDs(t *testing.T) {
	const fixed = "/srv (overlay)"
	for _, row := range []struct {
		name string
		spec func(*Spec)
		want string // why the machine's
	}{
		{"nothing is in the way", func(s *Spec) { s.fixed = "" }, ""},
		{"a volume can't map ids", func(s *Spec) {}, "pin:cannot-map " + fixed},
		{"a range of its own was asked for", func(s *Spec) { s.OwnIDs = true }, ""},
		{"no user namespace was", func(s *Spec) { s.HostIDs = true }, ""},
		{"the machine's network has none", func(s *Spec) { s.Network = NetworkHost }, ""},
		{"it may mount", func(s *Spec) { s.CapAdd = []string{"SYS_ADMIN"} }, ""},
		{"it may do anything", func(s *Spec) { s.CapAdd = []string{"ALL"} }, ""},
		{"it may do other things", func(s *Spec) { s.CapAdd = []string{"NET_ADMIN", "SYS_PTRACE"} }, "pin:cannot-map " + fixed},
		{"settings of the kernel's are open", func(s *Spec) { s.Unmasked = []string{"/proc/sys"} }, ""},
		{"it manages cgroups", func(s *Spec) { s.Boots = true }, ""},
		{"it may make any system call", func(s *Spec) { s.Security.Seccomp = store.SeccompUnconfined }, ""},
		{"it has the machine's memory", func(s *Spec) { s.IPC = IPCHost }, ""},
		{"it speaks to systemd", func(s *Spec) { s.Notify = "/run/systemd/notify" }, ""},
		{"it has the machine's devices", func(s *Spec) { s.Volumes = []Volume{{Source: "/dev/bus", Target: "/dev/bus"}} }, ""},
		{"the memory it shares is for ids of a range", func(s *Spec) { s.IPC, s.with = "container:a", &shared{name: "a", live: store.Live{IDs: 1 << 20}} }, ""},
		{"the memory it shares is for all", func(s *Spec) {
			s.IPC, s.with = "container:a", &shared{name: "a", live: store.Live{IDs: 1 << 20}, anyIDs: true}
		}, "pin:cannot-map " + fixed},
		{"the other has them", func(s *Spec) { s.fixed, s.IPC, s.with = "", "container:a", &shared{name: "a", anyIDs: true} }, "pin:shared a"},
		{"a pod's own process", func(s *Spec) { s.fixed, s.Hold = "", true }, "pin:pod"},
	} {
		spec := webSpec()
		spec.fixed = fixed
		row.spec(&spec)
		p, err := Make(spec, rootHost())
		if err != nil {
			t.Errorf("%s: %v", row.name, err)
			continue
		}
		if !golden.Equal(t, p.SameIDs, row.want) {
			t.Errorf("%s: the machine's ids for %q, want %q", row.name, p.SameIDs, row.want)
		}
		if o, _ := p.overlay(); o.Mapped != (row.want == "" && !spec.HostIDs && spec.Network != NetworkHost) {
			t.Errorf("%s: %s", row.name, o)
		}
	}
	strong := webSpec()
	strong.IPC, strong.with, strong.CapAdd = "container:a", &shared{name: "a", anyIDs: true}, []string{"SYS_ADMIN"}
	if p, err := Make(strong, rootHost()); !golden.Matches(t, err, "with-leave-one-of-two --cap-add SYS_ADMIN") {
		t.Errorf("with strong rights, beside one that has the machine's ids: %v, %v", p, err)
	}
	spec := webSpec()
	spec.fixed = fixed
	if p, err := Make(spec, Host{}); err != nil || p.SameIDs != "" {
		t.Errorf("without root: %v, %v", p, err)
	}
}

// A read-only bind doesn't make a container take the machine's ids.
func TestOwnersCount(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]os.FileMode{"open": 0o644, "closed": 0o600} {
		must(t, os.WriteFile(filepath.Join(dir, name), nil, mode))
	}
	for _, row := range []struct {
		file     string
		readOnly bool
		want     bool
	}{
		{dir, true, true},
		{dir, false, true},
		{filepath.Join(dir, "open"), true, false},
		{filepath.Join(dir, "open"), false, true},
		{filepath.Join(dir, "closed"), true, true},
		{filepath.Join(dir, "to be made"), false, true},
		{"/etc/passwd", false, false},
		{"/etc", true, true},
		{"/usr/bin", false, false},
		{"/dev/null", false, false},
	} {
		if got := ownersCount(row.file, row.readOnly); got != row.want {
			t.Errorf("%s, read-only %v: %v, want %v", row.file, row.readOnly, got, row.want)
		}
	}
}
