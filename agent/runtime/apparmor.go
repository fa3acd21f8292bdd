package runtime

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/apparmor"
)

// chooseAppArmor replaces the user's option by the profile to enter; empty means none.
func (p *Plan) chooseAppArmor(host Host) {
	switch s := &p.Spec; {
	case s.AppArmor == apparmor.Unconfined:
		s.AppArmor = ""
	case s.AppArmor == "" && host.AppArmor:
		p.isProfileOptional = true
		s.AppArmor = apparmor.Default
		if p.mayMount() || len(s.Unmasked) > 0 {
			s.AppArmor = apparmor.Permissive
		}
	}
}

// mayMount includes mounts in a nested user namespace, which another system call filter may allow.
func (p *Plan) mayMount() bool {
	return p.Caps.has(unix.CAP_SYS_ADMIN) || p.Spec.Seccomp != ""
}

// loadAppArmor loads the plan's profile, if it is ours. If that fails and the user has not named
// the profile, the container runs without one.
func (p *Plan) loadAppArmor() error {
	if !apparmor.IsOurs(p.Spec.AppArmor) {
		return nil
	}
	err := apparmor.Load(p.Spec.AppArmor)
	if err == nil || !p.isProfileOptional {
		return err
	}
	p.Child = slices.DeleteFunc(p.Child, func(step Step) bool { return step == enterAppArmor{p.Spec.AppArmor} })
	p.Spec.AppArmor = ""
	if !errors.Is(err, apparmor.ErrNoLoader) { // nsrun info reports that
		fmt.Fprintf(os.Stderr, "nsrun: run %s: warning: it runs without a profile: %v\n", p.Spec.Name, err)
	}
	return nil
}

// appArmorFeatures is empty where containers need no profile of ours.
func appArmorFeatures(h Host) []Feature {
	if !h.AppArmor {
		return nil
	}
	err := apparmor.Load(apparmor.Default)
	f := feature("AppArmor profile for containers", err == nil, fmt.Sprint("they run without one: ", err))
	f.Optional = errors.Is(err, apparmor.ErrNoLoader)
	f.Fix = "reinstall the package apparmor, version 3.0 or newer"
	return []Feature{f}
}
