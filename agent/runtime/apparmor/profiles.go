package apparmor

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// Default denies mounts and changes of the kernel's settings, behind seccomp and read-only mounts.
	Default = "nsrun-default"
	// Permissive denies nothing. It only keeps the machine's profiles from attaching.
	Permissive = "nsrun-permissive"
	// Unconfined is the kernel's name for no profile.
	Unconfined = "unconfined"
	// starter is a name for an unconfined process; see [StartFor].
	starter = "nsrun-starter"
)

// profileFormat takes a name, a mode and further rules. A loaded profile is never replaced, so a
// change of its rules takes effect at the next boot.
//
// The fixed ABI keeps newer systems from denying the kinds of access that they have added, such as
// user namespaces, message queues and io_uring. Signals and ptrace need no limit: each container
// has its own PID namespace. The flags are for files without a path, such as the init in memory.
const profileFormat = `abi <abi/3.0>,
profile %s flags=(%s,attach_disconnected,mediate_deleted) {
  capability,
  file,
  network,
  unix,
  dbus,
  signal,
  ptrace,
%s}
`

const defaultRules = `  audit deny /proc/{kcore,sysrq-trigger} w,
  audit deny /proc/sys/{fs,kernel,vm}/** w,
  audit deny /sys/{firmware,kernel,module,power}/** w,
`

const permissiveRules = `  mount,
  umount,
  pivot_root,
  change_profile,
`

func source(profile string) string {
	switch profile {
	case starter:
		return fmt.Sprintf(profileFormat, profile, "unconfined", permissiveRules)
	case Permissive:
		return fmt.Sprintf(profileFormat, profile, "enforce", permissiveRules)
	}
	return fmt.Sprintf(profileFormat, profile, "enforce", defaultRules)
}

// ErrNoLoader says that this process has no means to load any profile. That is normal: Debian's
// kernel has AppArmor even where its tools are not installed.
var ErrNoLoader = errors.New("loading a profile needs root, apparmor_parser and /sys/kernel/security")

// IsOurs reports whether a container's profile is one that [Load] knows.
func IsOurs(profile string) bool { return profile == Default || profile == Permissive }

// Load gives one of our profiles to the kernel, unless the kernel has it.
func Load(profile string) error {
	parser := findParser()
	if parser == "" { // first, because the kernel logs each request for a missing profile
		return ErrNoLoader
	}
	if err := try(profile); !errors.Is(err, unix.ENOENT) {
		return err
	}
	if unix.Geteuid() != 0 || unix.Access("/sys/kernel/security/apparmor/.load", unix.W_OK) != nil {
		return ErrNoLoader
	}
	cmd := exec.Command(parser, "--add", "--skip-cache")
	cmd.Stdin = strings.NewReader(source(profile))
	out, err := cmd.CombinedOutput()
	if err != nil && IsMissing(profile) { // otherwise another container was faster
		return fmt.Errorf("load the AppArmor profile %s: %w: %s", profile, err, bytes.TrimSpace(out))
	}
	return nil
}

// findParser ignores PATH, which a unit may have set for its container.
func findParser() string {
	for _, path := range []string{"/usr/sbin/apparmor_parser", "/sbin/apparmor_parser"} {
		if unix.Access(path, unix.X_OK) == nil {
			return path
		}
	}
	return ""
}
