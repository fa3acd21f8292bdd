package restic

import (
	"errors"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTagsDescribeTheVolume(t *testing.T) {
	dir := t.TempDir()
	labels := Labels{
		"H", Writer("c", 2), time.Unix(1e9, 5).UTC(), Term{"data", 2, 7},
		[]string{"data", "wal"}, true,
	}
	describe := func(empty bool) Snapshot {
		used, err := measure(t.Context(), dir)
		succeeds(t, err)
		s := Snapshot{Tags: append(labels.tags(used), "data")}
		if has, err := HasFiles(dir); has == empty || s.IsEmpty() != empty {
			t.Errorf("want empty: %t; got %s, files: %t, %v", empty, s.Tags, has, err)
		}
		return s
	}
	succeeds(t, os.MkdirAll(dir+"/a/b", 0o700))
	describe(true)
	succeeds(t, errors.Join(os.WriteFile(dir+"/a/image", nil, 0o600), os.Truncate(dir+"/a/image", 6<<30), os.Link(dir+"/a/image", dir+"/link")))
	s := describe(false)
	got := Labels{
		s.History(), s.Cluster(), s.Instant(), s.term(),
		setbackup.VolumesIn(s.Tags), slices.Contains(s.Tags, backupcalls.OmitsTag),
	}
	if !reflect.DeepEqual(got, labels) || s.Volume() != "data" {
		t.Errorf("%s are read as %v", s.Tags, got)
	}
	bin := t.TempDir()
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	for help, wantMiB := range map[string]int64{"--target": 6 << 10, "--sparse": 0} {
		succeeds(t, os.WriteFile(bin+"/restic", []byte("#!/bin/sh\necho "+help), 0o755))
		if room, err := new(Repository).SpaceFor(t.Context(), s); room>>20 != wantMiB || err != nil {
			t.Errorf("a restic with %s needs %d bytes, %v", help, room, err)
		}
	}
}

func TestOnlyAMissingFileOfTheRepositoryEndsARead(t *testing.T) {
	for line, want := range map[string]string{
		"Load(<data/0dcf02a06d>, 9, 0) returned error, retrying after 1s: open /r/data/0d/0dcf: no such file or directory": "data/0dcf02a06d",
		"Load(<index/0dcf02a06d>, 0, 0) failed: The specified key does not exist.":                                         "index/0dcf02a06d",
		"Load(<data/0dcf02a06d>, 9, 0) returned error, retrying after 1s: connection reset by peer":                        "",
		"Fatal: unable to open config file: stat /data/20260101/config: no such file or directory":                         "",
	} {
		got := ""
		m := messages{vanished: func(file string) { got += file }}
		for _, part := range []string{line[:10], line[10:] + "\n", "more\n"} {
			m.Write([]byte(part))
		}
		if got != want {
			t.Errorf("%s: got %q", line, got)
		}
	}
}
