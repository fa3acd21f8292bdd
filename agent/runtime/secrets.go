package runtime

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/run"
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

// SecretValues has NAME=value for each secret of type=env or type=argument. For the latter, NAME is
// its [run.Placeholder]. Records, plans and messages keep the placeholders, and never get the values.
type SecretValues []string

// variables returns the entries that belong into a program's environment.
func (v SecretValues) variables() []string {
	return slices.DeleteFunc(slices.Clone(v), func(entry string) bool {
		_, isArgument := run.PlaceholderTarget(entry)
		return isArgument
	})
}

// Fill replaces the placeholders in a text by their values. A value is not searched for placeholders.
func (v SecretValues) Fill(text string) string {
	if !run.HasPlaceholder(text) {
		return text
	}
	var pairs []string
	for _, entry := range v {
		name, value, _ := strings.Cut(entry, "=")
		if _, isArgument := run.PlaceholderTarget(name); isArgument {
			pairs = append(pairs, name, value)
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func (v SecretValues) fillAll(words []string) []string {
	filled := make([]string, len(words))
	for i, word := range words {
		filled[i] = v.Fill(word)
	}
	return filled
}

// hiddenBytesMin is the length from which a value can be told from other words of a text.
const hiddenBytesMin = 4

// hide replaces the values in a program's output by placeholders. isCut says that the output has
// lost its end, which may be inside a value.
func (v SecretValues) hide(output string, isCut bool) string {
	longestFirst := slices.SortedFunc(slices.Values(v), func(a, b string) int {
		return cmp.Compare(len(b)-strings.Index(b, "="), len(a)-strings.Index(a, "="))
	})
	var pairs []string
	for _, entry := range longestFirst {
		name, value, _ := strings.Cut(entry, "=")
		if len(value) < hiddenBytesMin {
			continue
		}
		if _, isArgument := run.PlaceholderTarget(name); !isArgument {
			name = run.Placeholder(name)
		}
		pairs = append(pairs, value, name)
		for n := min(len(value), len(output)); isCut && n >= hiddenBytesMin; n-- {
			if start, endsInValue := strings.CutSuffix(output, value[:n]); endsInValue {
				output = start + value
				isCut = false
			}
		}
	}
	return strings.NewReplacer(pairs...).Replace(output)
}

// checkSecretArguments refuses words that have the placeholder of a secret that could not be read.
func (j Joined) checkSecretArguments(words []string) error {
	for _, entry := range j.Details.SecretFiles {
		name, file, _ := strings.Cut(entry, "=")
		_, isArgument := run.PlaceholderTarget(name)
		isUsed := slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, name) })
		if isArgument && isUsed && !HasEnv(j.SecretEnv, name) {
			return fmt.Errorf("fill in %s: %s can't be read any more; restart the container", name, file)
		}
	}
	return nil
}

// environment is the program's.
func (s Spec) environment() []string {
	env := slices.Clone(s.Env)
	for _, entry := range s.SecretEnv.variables() {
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
		_, isArgument := run.PlaceholderTarget(name)
		if found {
			t.SecretEnv = append(t.SecretEnv, name+"="+value)
		} else if !isArgument { // see checkSecretArguments
			t.Warnings = append(t.Warnings, fmt.Sprintf("the secret variable %s is not set: %s can't be read any more", name, file))
		}
	}
}
