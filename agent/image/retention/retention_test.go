package retention

import (
	"fmt"
	"os"
	"slices"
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

func TestEvictSparesWhatHasComeIntoUse(t *testing.T) {
	store, err := image.Open(t.TempDir())
	must(t, err)
	var refs []string
	for _, name := range []string{"evicted-old:1", "evicted-kept:1"} {
		add(t, store, name, true)
		refs = append(refs, "docker.io/library/"+name)
	}
	must(t, Hold(t.Context(), store, map[string]string{HolderPrefix + "a": "evicted-kept:1"}))
	removes := func(why string, usedUntil time.Time, want ...string) {
		t.Helper()
		removed, err := Evict(t.Context(), store, refs, usedUntil)
		must(t, err)
		if !slices.Equal(removed.Untagged, want) {
			t.Errorf("%s: it has removed %v, want %v", why, removed.Untagged, want)
		}
	}
	removes("both were used since", time.Now().Add(-time.Hour))
	removes("one is held", time.Now().Add(time.Hour), refs[0])
	must(t, Hold(t.Context(), store, nil))
	removes("the cluster has let go", time.Now().Add(time.Hour), refs[1])
}

func TestAUnitFileNamesAnImage(t *testing.T) {
	img := &image.Image{Ref: "docker.io/library/job:1", Digest: image.DigestOf(nil)}
	for text, want := range map[string]bool{
		"run job:1": true, "run job:1 job:15": true, "run job:15 job:1\n": true, "run job@" + string(img.Digest): true,
		"run job:15": false, "run job:1.2": false,
	} {
		if got := IsNamed(img, [][]byte{[]byte(text)}); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
