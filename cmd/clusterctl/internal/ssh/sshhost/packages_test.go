package sshhost

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCompareVersions(t *testing.T) {
	rising := []string{"", "0.3.0+20270101000000.ff", "0.4.0~rc1", "0.4.0", "0.4.0+20261229170000.ff", "0.4.0+20261229170000.ff.dirty", "0.4.0+20261230000000.00", "0.4.1", "0.10.0", "1.0.0"}
	for i, a := range rising {
		for j, b := range rising {
			if got := CompareVersions(a, b); got != cmp.Compare(i, j) {
				t.Errorf("%q and %q: %d", a, b, got)
			}
		}
	}
}

func TestEachMachineGetsItsPackage(t *testing.T) {
	dir := programs(t, map[string]string{
		"clusterd_0.9.0_amd64.deb": "", "clusterd_0.10.0+1.ab_amd64.deb": "", "clusterd_0.4.0_arm64.deb": "",
		"clusterd-0.4.0+1.ab-1.x86_64.rpm": "", "nsrun-docker_1.0.0_all.deb": "",
	})
	all, err := FindPackages([]string{dir})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ format, arch, want string }{
		{"deb", "amd64", "0.10.0+1.ab<nil>"},
		{"deb", "arm64", "0.4.0<nil>"},
		{"rpm", "amd64", "0.4.0+1.ab<nil>"},
		{"rpm", "arm64", "there is no .rpm package for arm64"},
		{"deb", "armhf", "its architecture is armhf"},
		{"", "amd64", "its system has neither apt nor dnf"},
	} {
		p, err := all.For(Facts{Format: c.format, Arch: c.arch})
		if got := fmt.Sprint(p.Version, err); !strings.HasPrefix(got, c.want) {
			t.Errorf("%v: got %s", c, got)
		}
	}
	for _, path := range []string{dir + "/nsrun-docker_1.0.0_all.deb", dir + "/clusterd_2_amd64.deb", t.TempDir()} {
		if found, err := FindPackages([]string{path}); err == nil {
			t.Errorf("%s: found %v", path, found)
		}
	}
}

// rooted runs scripts with /var and /run below a directory.
type rooted struct {
	*Shell
	root string
	lose int // bytes at the end of the input
}

func (r rooted) Run(ctx context.Context, script string, stdin []byte) (string, error) {
	return r.Shell.Run(ctx, strings.NewReplacer("/var/", r.root+"/var/", "/run/", r.root+"/run/").Replace(script), stdin[:len(stdin)-r.lose])
}

func newRooted(t *testing.T, setup string) rooted {
	r := rooted{Shell: dialLocal(t, "sh"), root: t.TempDir()}
	if _, err := r.Run(t.Context(), "mkdir -p /run/ /var/lib/dpkg/updates; "+setup, nil); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestInstallWithTroubledPackageManagers(t *testing.T) {
	const (
		record = `for last; do :; done; printf '%s ' "${last##*/}" >>"$DIR/log"; [ $DEBIAN_FRONTEND = noninteractive ] || exit 9; `
		once   = `mkdir "$0.tried" 2>/dev/null || exit 0; `
	)
	for _, c := range []struct{ name, format, setup, program, does, want string }{
		{"all is well", "deb", "", "dpkg", "", "p update btrfs-progs restic <nil> <nil>"},
		{"dpkg is locked", "deb", "", "dpkg", once + "echo dpkg frontend lock was locked by another process; exit 2", "p p update btrfs-progs restic <nil> <nil>"},
		{"the lists are locked", "deb", "", "apt-get", once + "echo E: Could not get lock; exit 100", "p update update btrfs-progs restic <nil> <nil>"},
		{"one source is broken", "deb", "", "apt-get", once + "exit 100", "p update btrfs-progs restic <nil> <nil>"},
		{"dpkg was interrupted", "deb", "touch /var/lib/dpkg/updates/0", "dpkg", "", "-a p -a update btrfs-progs restic <nil> <nil>"},
		{"the disk is full", "deb", "", "dpkg", "echo No space; exit 1", "p update btrfs-progs restic No space <nil>"},
		{"there is no btrfs", "rpm", "", "dnf", once + "echo Reading; echo No match; exit 1", "p btrfs-progs restic <nil> btrfs-progs: No match"},
	} {
		t.Run(c.name, func(t *testing.T) {
			scripts := map[string]string{"dpkg": record, "apt-get": record, "rpm": record, "dnf": record, "sleep": "", "p": ""}
			scripts[c.program] += c.does
			dir := programs(t, scripts)
			r := newRooted(t, c.setup)
			ours := Install(t.Context(), r, Package{Path: dir + "/p", Format: c.format})
			others := InstallRecommended(t.Context(), r, Facts{Format: c.format, Lacks: []string{"btrfs-progs", "restic"}})
			log, _ := os.ReadFile(dir + "/log")
			if got := fmt.Sprintf("%s%v %v", log, ours, others); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if _, err := os.Stat(r.root + uploadDir); err == nil {
				t.Error("the upload is left")
			}
		})
	}
}

func TestHalfAnUploadIsDiscarded(t *testing.T) {
	r := newRooted(t, "")
	r.lose = 1
	err := Upload(t.Context(), r, Package{Path: "doc.go"})
	if left, _ := filepath.Glob(r.root + uploadDir + "/*"); err == nil || len(left) > 0 {
		t.Errorf("got %v, and %v is left", err, left)
	}
}

func TestProbeReadsTheSystemsPrograms(t *testing.T) {
	programs(t, map[string]string{
		"systemctl":  `case $* in --version) echo 'systemd 258~rc1 (258)';; *clusterd*) echo inactive;; *) exit 3;; esac`,
		"apt-get":    "",
		"dpkg":       "echo armhf",
		"dpkg-query": "echo half-installed 0.4.0",
		"ufw":        "echo Status: inactive",
		"df":         "echo Filesystem 1024-blocks Used Available; echo a 9 1 8 1% /; echo b 9 7 2 1% /var",
		"ss":         `echo 'tcp LISTEN 0 511 [::]:80 [::]:* users:(("nginx",pid=7,fd=6))'; echo 'udp UNCONN 0 0 0.0.0.0:7425 0.0.0.0:*'`,
		"ip": `[ $1 = -o ] || exec echo default via 192.0.2.9 dev eth0 onlink
echo '1: lo    inet 192.0.2.7/32 scope global lo:clusterd'
echo '2: eth0    inet 192.0.2.1 peer 192.0.2.9/32 scope global eth0'
echo '2: eth0    inet6 2001:db8::7/64 scope global temporary dynamic'
echo '3: eth1    inet6 2001:db8::1/64 scope global'`,
	})
	r := newRooted(t, `mkdir -p /run/systemd/system /var/lib/clusterd; printf '{\n  "cluster": "c1",\n  "machine": "m1",\n' >/var/lib/clusterd/identity.json`)
	f, err := Probe(t.Context(), r)
	got := fmt.Sprintln(f.Systemd, f.Arch, f.Format, f.FreeBytes, f.Installed == "", f.Cluster, f.JoinedAs, f.Active, f.Firewalls, f.Addresses, f.Uplink, f.Listeners, err)
	const want = "258 armhf deb 2048 true c1 m1 false [] [192.0.2.1/32 2001:db8::1/64] eth0 map[7425/udp:the kernel 80/tcp:nginx] <nil>\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	if _, err := os.Stat(r.root + lockFile); err == nil {
		t.Error("the probe has made a file")
	}
}
