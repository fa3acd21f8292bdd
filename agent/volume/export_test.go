package volume

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

func TestExportOfASnapshot(t *testing.T) {
	const manual, kept = "20260101T000000.000Z-manual", "1.2.30.0badcafe"
	dir := store.New(t.TempDir(), t.TempDir())
	for path, text := range map[string]string{"history/" + manual: "earlier", "kept/" + kept: "unsent", "live": "present"} {
		volume := dir.Path("pool", "db", path, "rows")
		must(t, os.MkdirAll(volume, 0o700), os.WriteFile(volume+"/file", []byte(text), 0o600))
	}
	must(t, os.Symlink(dir.Path("pool", "db", "live", "rows"), dir.Path("pool", "db", "history", manual, "link")))
	for _, row := range []struct{ name, dataset, snapshot, volume, want string }{
		{"a snapshot of the history", "db", manual, "rows", "earlier"},
		{"kept writes", "db", "kept-" + kept, "rows", "unsent"},
		{"a volume that joined later", "db", manual, "wal", ""},
		{"a link in place of the volume", "db", manual, "link", ""},
		{"a path as the snapshot", "db", "../live", "rows", ""},
		{"a path as the dataset", "../pool/db", manual, "rows", ""},
	} {
		var archive bytes.Buffer
		request := strings.NewReader(`{"dataset":"` + row.dataset + `","snapshot":"` + row.snapshot + `"}`)
		err := New(dir).Serve(t.Context(), []string{"export-snapshot", row.volume}, request, &archive)
		if (err != nil) != (row.want == "") || !strings.Contains(archive.String(), row.want) {
			t.Errorf("%s: %d bytes, %v", row.name, archive.Len(), err)
		}
	}
}

func TestTruncatedArchiveHasItsCause(t *testing.T) {
	volumes := New(store.New(t.TempDir(), t.TempDir()))
	err := volumes.Serve(t.Context(), []string{"take", "rows"}, strings.NewReader("{}"), &bytes.Buffer{})
	if exitcause.Of(err) != exitcause.Truncated {
		t.Errorf("got the cause %d for %v", exitcause.Of(err), err)
	}
}
