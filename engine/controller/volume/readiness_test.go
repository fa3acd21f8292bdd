package volume

import (
	"fmt"
	"strings"
	"testing"
)

func TestImagesThatAStandbyNeeds(t *testing.T) {
	digest := "sha256:" + strings.Repeat("1", 64)
	for text, want := range map[string]string{
		"[Container]\nImage=r.test/db:1":                          "[r.test/db:1@" + digest + "] []",
		"[Container]\nImage=r.test/db:%i":                         "[r.test/db:7] []",
		"[Container]\nImage=r.test/db:2\nPull=never":              "[] [r.test/db:2]",
		"[Service]\nExecStart=nsrun run r.test/db:2":              "[r.test/db:2] []",
		"[Service]\nExecStart=nsrun run --pull never r.test/db:2": "[] [r.test/db:2]",
		"[Service]\nExecStart=/bin/true":                          "[] []",
	} {
		images, ok := imagesOf("db@7.service", []byte(text+"\n"))
		pinned := map[string]string{"r.test/db:1": digest}
		if got := fmt.Sprint(withDigests(images.pulled, pinned), withDigests(images.local, pinned)); !ok || got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
