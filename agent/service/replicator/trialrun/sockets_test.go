package trialrun

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"
)

func TestCheckFindsSocketsBehindALink(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.MkdirAll("dir/sub", 0o700), os.Symlink("dir", "link"), os.WriteFile("dir/file", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", "dir/sub/db.sock")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	bySource := map[string][]string{"link": {"sub/db.sock"}, "dir/sub/db.sock": {"."}, "dir/file": nil, "missing": nil}
	for source, want := range bySource {
		if got := socketsBelow(t.Context(), source); !slices.Equal(got, want) {
			t.Errorf("%s: got %q", source, got)
		}
	}
}
