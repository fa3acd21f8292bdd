package confine

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A deployer's unit with the name of one of our services would take its place, or its requests.
func TestNamesOfOurServicesAreReserved(t *testing.T) {
	name := regexp.MustCompile(`"(clusterd-[a-z]+)|(clusterd-[a-z]+)[a-z@-]*\.(?:service|socket|timer)`)
	found := 0
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if !strings.Contains(string(text), "clusterd-") {
			return err
		}
		for _, match := range name.FindAllStringSubmatch(string(text), -1) {
			found++
			if label := match[1] + match[2]; !isClusterLabel(label) {
				t.Errorf("%s uses the name %s; add it to ownName", path, label)
			}
		}
		return nil
	}
	for _, dir := range []string{"agent", "cmd", "engine", "registry", "unit"} {
		if err := filepath.WalkDir("../../"+dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	if found == 0 {
		t.Error("the source seems to name no service")
	}
}
