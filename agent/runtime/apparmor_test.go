package runtime

import (
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel's side is tested in functional/e2e/kernel.
func TestChooseAppArmor(t *testing.T) {
	const strict = "nsrun-default"
	const permissive = "nsrun-permissive"
	for name, row := range map[string]struct {
		active bool
		spec   Spec
		caps   capSet
		want   string
	}{
		"no AppArmor":       {false, Spec{}, 0, ""},
		"a plain container": {true, Spec{}, 0, strict},
		"unmasked paths":    {true, Spec{Unmasked: []string{"ALL"}}, 0, permissive},
		"SYS_ADMIN":         {true, Spec{}, 1 << unix.CAP_SYS_ADMIN, permissive},
		"another filter":    {true, Spec{Security: Security{Seccomp: "/a.json"}}, 0, permissive},
		"a named profile":   {true, Spec{Security: Security{AppArmor: "mine"}}, 0, "mine"},
		"no profile wanted": {true, Spec{Security: Security{AppArmor: "unconfined"}}, 0, ""},
	} {
		p := Plan{Spec: row.spec, Caps: row.caps}
		p.chooseAppArmor(Host{AppArmor: row.active})
		if p.Spec.AppArmor != row.want {
			t.Errorf("%s: got the profile %q, want %q", name, p.Spec.AppArmor, row.want)
		}
	}
}
