package seal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// hideHost starts this program again in a sealed mount namespace. It returns nil only if the user
// may not mount and the host has nothing to hide.
func hideHost() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread() // the namespace belongs to the thread
	defer runtime.UnlockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		found := slices.Concat(oursIn("/run"), installedDirs(), installedPrograms())
		if len(found) == 0 {
			return nil
		}
		if os.Getenv(userNamespaceMark) == "" {
			err = runInUserNamespace(self)
		}
		return fmt.Errorf("hide %s: make a namespace: %w; run the tests as root", found[0], err)
	}
	if err := unix.Mount("", "/", "", unix.MS_SLAVE|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("keep mounts from the host: %w; run the tests as root", err)
	}
	if err := errors.Join(releaseLabDisks(), coverInstalled(), replaceRun()); err != nil {
		return err
	}
	// The tests of an ordinary user must not inherit the right to mount.
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	return syscall.Exec(self, os.Args, os.Environ())
}

// userNamespaceMark prevents a second attempt where a user namespace gives no right to mount.
const userNamespaceMark = "SEAL_USER_NAMESPACE"

// runInUserNamespace runs the test program as the same user, but with the right to mount, and
// exits with its exit code.
func runInUserNamespace(self string) error {
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), userNamespaceMark+"=yes")
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}},
		AmbientCaps: []uintptr{unix.CAP_SYS_ADMIN},
		Pdeathsig:   unix.SIGKILL,
	}
	err := cmd.Run()
	if cmd.ProcessState != nil {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	return err
}

// isOurs says whether a file is named after one of our programs.
func isOurs(name string) bool {
	return strings.HasPrefix(name, "clusterd") || strings.HasPrefix(name, "clusterctl") || strings.HasPrefix(name, "nsrun")
}

func oursIn(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // PATH may name a directory that is missing
	for _, entry := range entries {
		if isOurs(entry.Name()) {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths
}

func installedDirs() []string {
	dirs := []string{"/etc/clusterd", "/etc/nsrun", "/var/lib/clusterd", "/var/lib/clusterd-files", "/var/lib/nsrun"}
	dirs = append(dirs, "/var/lib/clusterd-programs")
	if home, err := os.UserHomeDir(); err == nil {
		dirs = append(dirs, home+"/.local/share/nsrun")
	}
	if data := os.Getenv("XDG_DATA_HOME"); data != "" {
		dirs = append(dirs, data+"/nsrun")
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return !exists(dir) })
}

func installedPrograms() (programs []string) {
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/bin", "/bin") {
		for _, path := range oursIn(dir) {
			info, err := os.Stat(path)
			if err == nil && info.Mode().IsRegular() && filepath.Ext(path) == "" { // not nsrun.test
				programs = append(programs, path)
			}
		}
	}
	return programs
}

func coverInstalled() error {
	var errs []error
	for _, program := range installedPrograms() {
		errs = append(errs, mount(os.DevNull, program, "", unix.MS_BIND, ""))
	}
	for _, dir := range installedDirs() {
		errs = append(errs, mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	}
	return errors.Join(errs...)
}

// replaceRun mounts a new /run, so that a lab or a clusterd that starts later is hidden, too. The
// host's systemd is left out as well, since nsrun would give it units. The other directories
// stay, because TMPDIR, PATH or the source tree may be in them.
func replaceRun() error {
	old, err := os.Open("/run")
	if err != nil {
		return err
	}
	defer old.Close()
	entries, err := old.ReadDir(0)
	if err != nil {
		return err
	}
	if err := mount("tmpfs", "/run", "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	for _, entry := range entries {
		path := "/run/" + entry.Name()
		source := fmt.Sprintf("/proc/self/fd/%d/%s", old.Fd(), entry.Name())
		isHidden := isOurs(entry.Name()) || path == "/run/systemd" || path == "/run/dbus"
		if info, err := os.Stat(source); isHidden || err != nil || !info.IsDir() {
			continue
		}
		if err := os.Mkdir(path, 0o755); err != nil {
			return err
		}
		if err := mount(source, path, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return err
		}
	}
	if err := os.Mkdir("/run/systemd", 0o755); err != nil { // tests try to mount it into containers
		return err
	}
	return os.WriteFile(sealedMark, nil, 0o644)
}

// releaseLabDisks unmounts this namespace's copies of the disks of lab machines. A power cut in
// a lab waits until no namespace has the disk.
func releaseLabDisks() error {
	mounts, err := os.ReadFile("/proc/thread-self/mounts")
	for line := range strings.Lines(string(mounts)) {
		if point := strings.Split(line, " ")[1]; strings.HasPrefix(point, "/var/lib/clusterd-lab") {
			_ = unix.Unmount(point, unix.MNT_DETACH) // a user namespace may not; the lab then copies the disk
		}
	}
	return err
}

// mount ignores a path that the host has removed since it was listed.
func mount(source, path, kind string, flags uintptr, options string) error {
	if err := unix.Mount(source, path, kind, flags, options); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mount %s: %w", path, err)
	}
	return nil
}
