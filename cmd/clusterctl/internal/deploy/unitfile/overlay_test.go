package unitfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOverlayProblems(t *testing.T) {
	for driver, want := range map[string][]string{"overlay": {"web.container:4: DNS= can't", "web.container:5: IP= can't"}, "bridge": nil} {
		dir := t.TempDir()
		var sources []Source
		for name, text := range map[string]string{
			"shop.network":  "[Network]\nDriver=" + driver + "\n",
			"web.container": "[Container]\nImage=web\nNetwork=shop.network:alias=w\nDNS=192.0.2.1\nIP=10.48.0.9\n",
			"job.container": "[Container]\nImage=job\nNetwork=other.network\nDNS=192.0.2.1\n",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
			d, err := Read("verify", filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			sources = append(sources, d)
		}
		got := fmt.Sprint(OverlayProblems(sources))
		if strings.Count(got, "can't") != len(want) || want != nil && !(strings.Contains(got, want[0]) && strings.Contains(got, want[1])) {
			t.Errorf("%s: got %s, want %q", driver, got, want)
		}
	}
}
