package manual

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestMapOfFeatures checks that each path in the map of code.md exists, is in the column of its
// layer, and has the word that its row prints in bold.
func TestMapOfFeatures(t *testing.T) {
	page, err := os.ReadFile("pages/" + Path("code"))
	if err != nil {
		t.Fatal(err)
	}
	rows := strings.Split(regexp.MustCompile(`\| Feature .*(\n\|.*)+`).FindString(string(page)), "\n")
	if len(rows) < 3 {
		t.Fatal("code.md has no table of features")
	}
	layers := strings.Split(rows[0], "|")
	links, bold := regexp.MustCompile(`\]\((.*?)\)`), regexp.MustCompile(`\*\*\w+`)
	for _, row := range rows[2:] {
		word := strings.Trim(bold.FindString(row), "*")
		for column, cell := range strings.SplitN(row, "|", len(layers)) {
			layer := strings.TrimSpace(layers[column])
			for _, link := range links.FindAllStringSubmatch(cell, -1) {
				target := path.Join("cmd/manual/pages/contributing", link[1])
				if _, err := os.Stat(path.Join(top, target)); err != nil {
					t.Error(err)
				}
				if !strings.HasPrefix(target, layer+"/") {
					t.Errorf("%s is in the column %q", target, layer)
				}
				if !strings.Contains(target, word) {
					t.Errorf("%s lacks the name of its feature, %s", target, word)
				}
			}
		}
	}
}
