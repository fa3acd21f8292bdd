package room

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/image"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// add stores an image of 100 bytes.
func add(t *testing.T, store *image.Store, name string, pulled bool) {
	session, err := store.Begin(t.Context())
	must(t, err)
	defer session.Close()
	layer := image.DigestOf([]byte(name))
	_, err = session.Layer(t.Context(), layer, func(f image.Fresh) error { return os.WriteFile(f.Sums(), []byte("bytes 100\n"), 0o600) })
	must(t, err)
	config, err := session.PutBlob(fmt.Appendf(nil, `{"rootfs":{"type":"layers","diff_ids":[%q]}}`, layer))
	must(t, err)
	ref, err := image.ParseReference(name)
	must(t, err)
	must(t, map[bool]func(image.Reference, image.Digest, image.Digest, image.Digest) error{true: session.TagPulled, false: session.Tag}[pulled](ref, config, config, config))
}

func TestOnlyImagesThatCanReturnAreRemoved(t *testing.T) {
	store, err := image.Open(t.TempDir())
	must(t, err)
	for _, name := range []string{"old:1", "old:2", "job:1", "kept:1", "loaded:1"} {
		add(t, store, name, name != "loaded:1")
	}
	must(t, Hold(t.Context(), store, map[string]string{HolderPrefix + "a": "kept:1"}))
	units, later := [][]byte{[]byte("ExecStart=nsrun run job:1")}, time.Now().Add(time.Hour)
	removes := func(why string, excess int64, now time.Time, want ...string) {
		t.Helper()
		removed, err := free(t.Context(), store, excess, units, now)
		must(t, err)
		if got := strings.Fields(strings.ReplaceAll(strings.Join(removed.Untagged, " "), "docker.io/library/", "")); !slices.Equal(got, want) {
			t.Errorf("%s: it has removed %v, want %v", why, got, want)
		}
	}
	removes("all were just pulled", 1000, time.Now())
	removes("one is enough", 50, later, "old:1")
	removes("the disk stays full", 1000, later, "old:2")
	must(t, Hold(t.Context(), store, nil))
	removes("the cluster has let go", 1000, later, "kept:1")
}
