package manual

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// releasedTopics are the pages of release 0.4.
const releasedTopics = `first-cluster concepts moving compose compose-commands compose-storage compose-health compose-jobs
	labels units quadlet keys containers flags container-units images own-images signatures mounts bridges health
	isolation directories releases environments updates networks naming routing https guards floating inside proxy data
	copies confirm snapshots backups recovery volume-operations space timers fencing adding by-hand machines systems
	firewalls rented packages upgrade failures troubleshooting logging browser monitoring notifications command-line
	access web-team deployers confinement grants certificates security registry api limits figures architecture code night`

func TestReleasedTopicsKeepAPage(t *testing.T) {
	for _, name := range strings.Fields(releasedTopics) {
		if page(Named(name)) == "" {
			t.Errorf("%s has no page; add it to formerNames", name)
		}
	}
}

func TestEachWordLeadsToOnePage(t *testing.T) {
	seen := map[string]string{}
	for _, table := range []map[string]string{formerNames, synonyms} {
		for topic, words := range table {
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
}

// TestMessagesCitePages reads the source, because help would answer a wrong name with a search.
func TestMessagesCitePages(t *testing.T) {
	cited := regexp.MustCompile(`(?:[Ss]ee:?|:) clusterctl help ([a-z][a-z-]*)`)
	count := 0
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		for _, name := range captured(cited, read(t, path)) {
			count++
			if name != "topics" && Named(name) == "" && TopicFor(name) == "" {
				t.Errorf("%s: there is no page %s", path, name)
			}
		}
		return nil
	})
	if err != nil || count < 50 {
		t.Errorf("found %d citations: %v", count, err)
	}
}
