package manual

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEachWordLeadsToOnePage(t *testing.T) {
	seen := map[string]string{}
	for topic, words := range synonyms {
		if Path(topic) == "" {
			t.Errorf("%s is no topic", topic)
		}
		for _, word := range strings.Fields(words) {
			if Path(word) != "" || seen[word] != "" {
				t.Errorf("%s can't lead to %s: it is a topic, or leads to %q", word, topic, seen[word])
			}
			seen[word] = topic
		}
	}
}

// TestMessagesCitePages reads the source, because help would answer a wrong name with a search.
func TestMessagesCitePages(t *testing.T) {
	cited := regexp.MustCompile(`clusterctl help(?:\s|//|#)+([a-z][a-z-]*)`)
	others := []string{"topics", "start", "ingress", "wildcard"} // the list, two commands and a search
	count := 0
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if path == filepath.Join(top, "bin") { // it has files of the last release
			return fs.SkipDir
		}
		hasMessages := slices.Contains([]string{".go", ".sh", ".yml", ".conf", ".html"}, filepath.Ext(path))
		if err != nil || !hasMessages || strings.HasSuffix(path, "_test.go") {
			return err
		}
		for _, name := range captured(cited, read(t, path)) {
			count++
			if Path(name) == "" && !slices.Contains(others, name) {
				t.Errorf("%s: there is no page %s", path, name)
			}
		}
		return nil
	})
	if err != nil || count < 50 {
		t.Errorf("found %d citations: %v", count, err)
	}
}
