package runtime

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

// ownProfile says whether the system call filter comes from a user's file.
func ownProfile(s Security) bool { return s.Seccomp != "" && s.Seccomp != store.SeccompUnconfined }

// unmaskAll leaves nothing hidden or read-only.
const unmaskAll = "ALL"

// stillMasked returns the paths that the user has not unmasked. A path that is
// both masked and unmasked is hidden.
func (s *Spec) stillMasked(paths []string) []string {
	if len(s.Unmasked) == 0 {
		return paths
	}
	return slices.DeleteFunc(slices.Clone(paths), func(file string) bool {
		return !slices.Contains(s.Masked, file) && slices.ContainsFunc(s.Unmasked, func(pattern string) bool {
			fits, _ := path.Match(pattern, file)
			return fits || strings.EqualFold(pattern, unmaskAll)
		})
	})
}

// mayGain says whether setuid and setgid programs and file capabilities work by default,
// as in docker. They give only what the container's root has anyway, which is little when
// that root has no rights outside. Where nothing can be gained, a user's filter is set
// last, and need not allow the calls that set up a container.
func (s *Spec) mayGain(root bool) bool {
	return root && !s.HostIDs && !s.NoNewPrivileges && !ownProfile(s.Security)
}

// checkSecurity brings paths into one form and refuses what is not possible.
func (s *Spec) checkSecurity() error {
	for i, file := range s.Masked {
		s.Masked[i] = path.Clean(file)
		if !strings.HasPrefix(s.Masked[i], "/proc/") && !strings.HasPrefix(s.Masked[i], "/sys/") {
			return fmt.Errorf("--security-opt=mask=%s: only paths below /proc and /sys can be masked; cover it: --tmpfs=%[1]s, or --volume=/dev/null:%[1]s:ro", file)
		}
	}
	for i, pattern := range s.Unmasked {
		if strings.EqualFold(pattern, unmaskAll) {
			continue
		}
		s.Unmasked[i] = path.Clean(pattern)
		if _, err := path.Match(pattern, "/"); err != nil || !path.IsAbs(pattern) {
			return fmt.Errorf("--security-opt=unmask=%s: write ALL, or paths such as /proc/acpi or /sys/fs/*, with colons between", pattern)
		}
	}
	if ownProfile(s.Security) && !path.IsAbs(s.Seccomp) {
		return fmt.Errorf("--security-opt=seccomp=%s: must begin with a slash", s.Seccomp)
	}
	if strings.ContainsFunc(s.AppArmor, func(c rune) bool { return c <= ' ' || c == 0x7f }) {
		return errors.New("--security-opt=apparmor: the name of a profile is one word")
	}
	return nil
}
