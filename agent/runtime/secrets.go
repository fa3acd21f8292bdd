package runtime

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Secret is a file that exists only in the container's memory. No record holds its content.
type Secret struct {
	Name     string
	Target   string // absolute
	Data     string
	UID, GID uint32 // as the container sees them
	Mode     uint32
}

// makeSecrets writes them. A ramfs is never swapped to a disk, as a tmpfs may be.
type makeSecrets struct{ Secrets []Secret }

func (s makeSecrets) String() string {
	var names []string
	for _, secret := range s.Secrets {
		names = append(names, secret.Name)
	}
	return "write secrets in memory: " + strings.Join(names, ", ")
}

func secretName(i int) string { return fmt.Sprintf("secret %d", i+1) }

// As for makeEtc, the file system must be mounted somewhere, and /dev will cover it.
func (s makeSecrets) compile(b *builder, in *inputs) {
	what := s.String()
	dir, file := b.Cell("secrets"), b.Cell("secret file")
	b.move(what, dir, b.directory("mount dev on /dev", "/dev", true), "")
	for i, secret := range s.Secrets {
		name := secretName(i)
		b.CallInto(file, what, unix.SYS_OPENAT, dir, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		if len(secret.Data) > 0 {
			b.Call(what, unix.SYS_WRITE, file, secret.Data, len(secret.Data))
		}
		if secret.UID != 0 || secret.GID != 0 {
			b.Call(fmt.Sprintf("--secret=%s: give it to %d:%d", secret.Name, secret.UID, secret.GID), unix.SYS_FCHOWN, file, int(secret.UID), int(secret.GID))
		}
		b.Call(what, unix.SYS_FCHMOD, file, int(secret.Mode))
		b.Call(what, unix.SYS_CLOSE, file)
		b.CallInto(b.Cell(name), what, unix.SYS_OPEN_TREE, dir, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		b.setAttr(what, b.Cell(name), unix.MOUNT_ATTR_RDONLY, 0)
	}
}

// environment is the program's.
func (s Spec) environment() []string {
	env := slices.Clone(s.Env)
	for _, entry := range s.SecretEnv {
		name, value, _ := strings.Cut(entry, "=")
		env = SetEnv(env, name, value)
	}
	return env
}

// lookUpSecrets finds the values of the container's secret variables for a process that joins it.
// They are stored nowhere, so each is read from its file again. A unit's credentials may be
// hidden from other units, but not from process 1. If the file is gone, the first process may
// still have the variable; that is the last resort, since some programs overwrite theirs.
func (t *Target) lookUpSecrets(proc string) {
	for _, entry := range t.Details.SecretFiles {
		name, file, _ := strings.Cut(entry, "=")
		data, err := os.ReadFile(file)
		if err != nil {
			data, err = os.ReadFile("/proc/1/root" + file)
		}
		value, found := string(data), err == nil && !slices.Contains(data, 0)
		if !found {
			environ, _ := os.ReadFile(proc + "/environ")
			first := strings.Split(string(environ), "\x00")
			value, found = env(first, name), HasEnv(first, name)
		}
		if found {
			t.SecretEnv = append(t.SecretEnv, name+"="+value)
		} else {
			t.Warnings = append(t.Warnings, fmt.Sprintf("the secret variable %s is not set: %s can't be read any more", name, file))
		}
	}
}
