package decoy

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// own has the decoys that have no fixed path.
const own = "/run/decoy"

// Rerun runs this program's tests that match pattern among decoys. It fails t if they fail, call
// a decoy socket, run a decoy program or change a decoy file. t stays in the decoys' namespace.
func Rerun(t *testing.T, pattern string) { RerunAs(t, 0, pattern) }

// RerunAs is [Rerun] for the user with the ID uid.
func RerunAs(t *testing.T, uid uint32, pattern string) {
	needs.Root(t)
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		// The first thread can't end, and /proc/self would show its mounts to all later tests.
		defer runtime.UnlockOSThread()
		t.Run("on another thread", func(t *testing.T) { RerunAs(t, uid, pattern) })
		return
	}
	program, err := os.ReadFile("/proc/self/exe")
	must(t, err)
	enterNamespace(t)
	write(t, own+"/program.test", string(program)) // another user can't reach go test's directory
	plantFiles(t)
	for _, socket := range []string{
		"/run/clusterd/clusterd.sock", "/run/clusterd-lab/m1/clusterd.sock", "/run/fleet.sock", "/run/systemd/private",
		own + "/system.sock", own + "/user.sock", own + "/context.sock", own + "/variable.sock",
	} {
		listen(t, socket)
	}
	before := listFiles(t)

	cmd := exec.CommandContext(t.Context(), own+"/program.test", "-test.v", "-test.run="+pattern)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	cmd.Env = []string{
		"PATH=" + own + "/bin:" + os.Getenv("PATH"), "HOME=" + own + "/home", "CLUSTERD_BIN=" + os.Getenv("CLUSTERD_BIN"),
		"CLUSTERCTL_ENDPOINT=unix://" + own + "/variable.sock", "CLUSTERCTL_CONTEXT=decoy", "CLUSTERD_LAB=lab",
		"FLEETCTL_ENDPOINT=unix://" + own + "/variable.sock", "CLUSTERD_API_PORT=decoy", "NSRUN_DIR=/var/lib/nsrun",
	}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS") || strings.Contains(string(out), "no tests to run") {
		t.Errorf("%s does not pass among decoys: %v\n%s", pattern, err, out)
	}
	if after := listFiles(t); after != before {
		t.Errorf("the tests changed the host's files from\n%sto\n%s", before, after)
	}
}

// enterNamespace gives this thread an empty /run and /var/lib, and an /etc whose changes stay
// in memory. The thread stays locked, so that the namespace ends with the test.
func enterNamespace(t *testing.T) {
	must(t, unix.Unshare(unix.CLONE_NEWNS))
	unix.Umask(0) // of this thread only
	must(t, unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, ""))
	must(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755"))
	must(t, unix.Mount("tmpfs", "/var/lib", "tmpfs", 0, "mode=755"))
	must(t, os.MkdirAll(own+"/upper", 0o755))
	must(t, os.MkdirAll(own+"/work", 0o755))
	must(t, unix.Mount("overlay", "/etc", "overlay", 0, "lowerdir=/etc,upperdir="+own+"/upper,workdir="+own+"/work"))
	for _, dir := range []string{"/etc/clusterd", "/etc/nsrun"} { // a real file there may link to a place outside
		must(t, os.MkdirAll(dir, 0o755))
		must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	}
}

func plantFiles(t *testing.T) {
	const endpoint = "[Cluster]\nEndpoint=unix://" + own
	const user = own + "/home/.config/clusterctl"
	write(t, "/etc/clusterd/clusterctl.conf", endpoint+"/system.sock\n")
	write(t, user+"/config", endpoint+"/user.sock\n")
	write(t, user+"/contexts/decoy.conf", endpoint+"/context.sock\n")
	write(t, user+"/contexts/current", "decoy\n")
	for _, path := range []string{
		"/etc/clusterd/clusterd.conf", "/etc/nsrun/policy.conf", "/etc/nsrun/registries.conf",
		"/var/lib/clusterd/image-trust.json", "/var/lib/nsrun/images", "/run/nsrun/pull.env",
	} {
		write(t, path, "a decoy, which no program can parse\n")
	}
	for _, name := range []string{"clusterd", "clusterctl", "clusterctl-compose", "nsrun", "nsrun-image"} {
		write(t, own+"/bin/"+name, "#!/bin/sh\n: >\"$0.was-run\"\n")
	}
}

// listFiles lists the decoys and their directories, with the times of their last changes.
func listFiles(t *testing.T) string {
	var list strings.Builder
	for _, dir := range []string{"/run", "/var/lib", "/etc/clusterd", "/etc/nsrun"} {
		must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil {
				fmt.Fprintln(&list, path, info.ModTime().UnixNano())
			}
			return err
		}))
	}
	return list.String()
}

func listen(t *testing.T, socket string) {
	must(t, os.MkdirAll(filepath.Dir(socket), 0o777))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	must(t, err)
	listener.SetUnlinkOnClose(false) // on another thread, the path would be the real host's
	var accepting sync.WaitGroup
	accepting.Go(func() {
		if conn, err := listener.Accept(); err == nil {
			t.Errorf("a test called the host's %s", socket)
			conn.Close()
			listener.Close()
		}
	})
	t.Cleanup(func() {
		listener.Close()
		accepting.Wait()
	})
}

func write(t *testing.T, path, text string) {
	must(t, os.MkdirAll(filepath.Dir(path), 0o777))
	must(t, os.WriteFile(path, []byte(text), 0o755))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
