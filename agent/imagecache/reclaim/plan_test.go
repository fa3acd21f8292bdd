package reclaim

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

// stockOf reads words such as "old:a,b". A name that begins with v is a rollback target. Each layer
// has 100 bytes and 10 inodes, except base, which stays.
func stockOf(text string) stock {
	s := stock{layers: map[image.Digest]diskspace.Amount{}}
	for word := range strings.FieldsSeq(text) {
		name, layers, _ := strings.Cut(word, ":")
		c := candidate{ref: name, isTarget: name[0] == 'v'}
		for id := range strings.SplitSeq(layers, ",") {
			c.layers = append(c.layers, image.Digest(id))
			if id != "base" {
				s.layers[image.Digest(id)] = diskspace.Amount{Bytes: 100, Inodes: 10}
			}
		}
		s.candidates = append(s.candidates, c)
	}
	return s
}

func TestWhatGivesWay(t *testing.T) {
	bytes := func(n int64) diskspace.Amount { return diskspace.Amount{Bytes: n} }
	type need = diskspace.Need
	for _, row := range []struct {
		name, stock string
		lentBytes   int64
		need        need
		want        string
	}{
		{"nothing while there is room", "old:a v1:b", 0, need{Wanted: bytes(50)}, ""},
		{"an unused image first", "old:a older:b v1:c", 0, need{Wanted: bytes(120)}, "old"},
		{"unused images alone, though they are too few", "old:a v1:b", 0, need{Wanted: bytes(250)}, "old"},
		{"also before the pool's spare room", "old:a", 500, need{Wanted: bytes(120)}, "old"},
		{"the pool's spare room before a target", "v1:a", 500, need{Wanted: bytes(120)}, ""},
		{"but not for the pool itself", "v1:a", 500, need{Wanted: bytes(120), ForPool: true}, "v1"},
		{"the oldest targets, and no more", "v1:a v2:b v3:c", 0, need{Wanted: bytes(200)}, "v1 v2"},
		{"inodes count", "v1:a v2:b v3:c", 0, need{Wanted: diskspace.Amount{Inodes: 20}}, "v1 v2"},
		{"a shared layer goes with its last image", "v1:a v2:a v3:c", 0, need{Wanted: bytes(120)}, "v1 v2"},
		{"a target that frees nothing stays", "v1:base v2:base,b", 0, need{Wanted: bytes(120)}, "v2"},
		{"nothing goes in vain", "old:a v1:b", 0, need{Least: bytes(300)}, "out of reach"},
		{"no target for a reserve out of reach", "v1:a v2:b", 0, need{Least: bytes(10), Wanted: bytes(900)}, ""},
		{"then only for the least", "v1:a v2:b", 0, need{Least: bytes(120), Wanted: bytes(900)}, "v1"},
		{"all targets before a snapshot", "v1:a v2:b", 0, need{Wanted: bytes(900), SavesData: true}, "v1 v2"},
	} {
		disk := diskspace.Disk{Free: diskspace.Amount{Bytes: 50, Inodes: 5}, LentBytes: row.lentBytes}
		chosen := choose(stockOf(row.stock), disk, row.need)
		var got []string
		for _, c := range chosen.images {
			got = append(got, c.ref)
		}
		if chosen.outOfReach {
			got = append(got, "out of reach")
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}

func TestALargeVolumeLeavesRunningUnitsTheirRoom(t *testing.T) {
	disk := diskspace.Disk{Size: diskspace.Amount{Bytes: 1000}, Free: diskspace.Amount{Bytes: 50}}
	need := diskspace.Need{Least: diskspace.Amount{Bytes: 10}, Wanted: diskspace.Amount{Bytes: 900}}
	if chosen := choose(stockOf("v1:a v2:b"), disk, need); len(chosen.images) != 1 {
		t.Errorf("it has chosen %v", chosen.images)
	}
}

func TestADiskFillsByTheScarcerOfBytesAndInodes(t *testing.T) {
	type amount = diskspace.Amount
	for _, row := range []struct {
		free      amount
		lentBytes int64
		want      amount
	}{
		{amount{Bytes: 230, Inodes: 230}, 0, amount{}},
		{amount{Bytes: 220, Inodes: 600}, 0, amount{Bytes: 280}},
		{amount{Bytes: 600, Inodes: 70}, 0, amount{Inodes: 280}},
		{amount{Bytes: 100, Inodes: 600}, 200, amount{}},
	} {
		disk := diskspace.Disk{Size: amount{Bytes: 1000, Inodes: 1000}, Free: row.free, LentBytes: row.lentBytes}
		if got := roomyAmount(disk); got != row.want {
			t.Errorf("with %v free, it wants %v, not %v", row.free, got, row.want)
		}
	}
}
