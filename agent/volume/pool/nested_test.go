package pool

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestNestedSubvolumesAreNamedAndFlattened(t *testing.T) {
	p, live := newLive(t)
	shell(t, live, `mkdir -p data/lib; cd data; btrfs subvolume create lib/a; btrfs subvolume create b; btrfs subvolume create b/inner
		printf 1 >lib/a/f; printf 2 >b/inner/f; chown 7 lib/a; btrfs property set b ro true`)
	if got, err := Nested(live); err != nil || !slices.Equal(got, []string{"data/b", "data/lib/a"}) {
		t.Errorf("got %q, %v", got, err)
	}
	must(t, Create(live+"/.flattening")) // as a crash leaves it
	must(t, Flatten(live))
	must(t, Snapshot(live, p.Dir+"/last"))
	if got := shell(t, p.Dir+"/last", "cat data/lib/a/f data/b/inner/f; stat --printf %u data/lib/a; ls -A"); got != "127data" {
		t.Errorf("the snapshot has %q", got)
	}
	must(t, Delete(live))
}

func TestASnapshotWithoutLongPathsCanBeSent(t *testing.T) {
	p, live := newLive(t)
	root, err := os.OpenRoot(live)
	must(t, err)
	defer root.Close()
	// Just over our bound, and below the one at which the kernel warns.
	deep := strings.Repeat(strings.Repeat("d", 99)+"/", PathBytesMax/100)
	must(t, root.MkdirAll(deep+"long/below", 0o700))
	shell(t, p.Dir, "mkdir copy; ln -s .. live/loop")
	parent := ""
	for _, name := range []string{"1", "2"} {
		shell(t, live, "printf "+name+" >>log")
		omitted, err := SnapshotShort(live, p.Dir+"/"+name)
		if err != nil || !slices.Equal(omitted, []string{deep + "long"}) {
			t.Fatalf("omitted %q, %v", omitted, err)
		}
		var stream bytes.Buffer
		must(t, Send(t.Context(), p.Dir+"/"+name, parent, &stream))
		must(t, Receive(t.Context(), p.Dir+"/copy", &stream))
		parent = p.Dir + "/" + name
	}
	if got := shell(t, p.Dir, "cat copy/2/log; find copy -name long; find live -name below -printf %f"); got != "12below" {
		t.Errorf("got %q", got)
	}
}
