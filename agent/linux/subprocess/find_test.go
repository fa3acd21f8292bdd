package subprocess

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFindBesideALinkedProgram(t *testing.T) {
	archive := t.TempDir()
	for _, name := range []string{"client", "converter"} {
		if err := os.WriteFile(filepath.Join(archive, name), []byte(name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	link := filepath.Join(t.TempDir(), "client")
	if err := os.Symlink(filepath.Join(archive, "client"), link); err != nil {
		t.Fatal(err)
	}
	for _, own := range []string{link, filepath.Join(archive, "client"), filepath.Join(archive, "removed")} {
		path, err := findBeside(own, "converter")
		if content, _ := os.ReadFile(path); string(content) != "converter" {
			t.Errorf("beside %s: found %q: %v", own, path, err)
		}
	}
}
