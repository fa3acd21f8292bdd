package machine

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestTheSystemSaysThatItNeedsAReboot(t *testing.T) {
	root := t.TempDir()
	if why := RebootNeeded(root); why != "" {
		t.Errorf("without a mark: %q", why)
	}
	write := func(name, text string) {
		t.Helper()
		must(t, os.MkdirAll(filepath.Join(root, "run"), 0o755))
		must(t, os.WriteFile(filepath.Join(root, "run", name), []byte(text), 0o644))
	}
	write("reboot-required", "*** System restart required ***\n")
	if why := RebootNeeded(root); why != "its system was updated" {
		t.Errorf("with the mark alone: %q", why)
	}
	write("reboot-required.pkgs", "linux-image-6.1.0-9\nlibc6\ndbus\n")
	if why := RebootNeeded(root); why != "updated: linux-image-6.1.0-9, libc6 and others" {
		t.Errorf("with packages: %q", why)
	}
}

// An operator's own file asks for a reboot once: one that was there before this boot is old.
func TestAnOperatorsFileAsksForAReboot(t *testing.T) {
	file := filepath.Join(t.TempDir(), "please")
	if why := MarkedForReboot(file); why != "" || MarkedForReboot("") != "" {
		t.Errorf("without a file: %q", why)
	}
	must(t, os.WriteFile(file, nil, 0o644))
	if why := MarkedForReboot(file); why != "marked by "+file {
		t.Errorf("a new file: %q", why)
	}
	before := time.Unix(0, 0)
	must(t, os.Chtimes(file, before, before))
	if why := MarkedForReboot(file); why != "" {
		t.Errorf("an old file: %q", why)
	}
}
