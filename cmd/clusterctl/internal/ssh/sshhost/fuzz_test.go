package sshhost

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Otherwise an upgrade is refused as a downgrade, or a downgrade is installed.
func TestVersionsAreOrderedAsDpkgDoes(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip(err)
	}
	var all []string
	for _, number := range []string{"0.10.0", "0.4.10", "0.4.9", "0.4.0", "0.4"} {
		for _, rest := range []string{"", "~rc10", "~rc9", "~rc9+20270101000000.ab", "~beta1", "+10", "+9", "+9a", "+9.1", "+20270101000000.ab.dirty", "+20270101000000.ab", "+20261231235959.ff"} {
			all = append(all, number+rest)
		}
	}
	slices.SortFunc(all, CompareVersions)
	for i, newer := range all[1:] {
		if err := exec.Command("dpkg", "--compare-versions", all[i], "lt", newer).Run(); err != nil {
			t.Errorf("for dpkg, %s is not before %s: %v", all[i], newer, err)
		}
	}
}

// Messages print targets as parts of commands to run, and contexts store them.
func FuzzTarget(f *testing.F) {
	for _, text := range []string{"a", "a:", "@a", "a:022", "ssh:22", "a?sudo", "ssh://ssh://a", "ann%40b@a", "a@b@::1", "::ffff:192.0.2.1", "[::1]:22", "fe80::1%eth0"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		target, err := ParseTarget(text)
		if err != nil {
			return
		}
		for _, printed := range []string{target.String(), target.URL()} {
			if again, err := ParseTarget(printed); err != nil || again != target {
				t.Errorf("%q is printed as %q, which is %#v, %v", text, printed, again, err)
			}
		}
	})
}

func FuzzQuote(f *testing.F) {
	for _, text := range []string{"", "'", `'\''`, `a\`, "two  words\n", "~", "*", "#", "$HOME", "\x81\xff"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "\x00") || len(text) > 1000 {
			return // no argument can be that
		}
		sh := exec.Command("/bin/sh", "-c", "eval "+Quote("printf '<%s>' "+Quote(text)+" end")) // twice, as in a frame
		sh.Dir = t.TempDir()
		sh.Env = []string{"PATH=" + sh.Dir}
		if got, err := sh.Output(); string(got) != "<"+text+"><end>" {
			t.Errorf("%q arrives as %q, %v", text, got, err)
		}
	})
}
