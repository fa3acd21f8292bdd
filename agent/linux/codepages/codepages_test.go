package codepages

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestOnlyUnchangedPagesOfTheProgramAreDropped(t *testing.T) {
	const smaps = `1000-2000 r-xp 00000000 fe:00 12   /usr/bin/clusterd
Rss:          4 kB
Anonymous:    0 kB
VmFlags: rd ex mr mw me
2000-4000 r--p 00001000 fe:00 12   /usr/bin/clusterd
Anonymous:    0 kB
4000-5000 r--p 00003000 fe:00 12   /usr/bin/clusterd
Anonymous:   40 kB
5000-6000 rw-p 00004000 fe:00 12   /usr/bin/clusterd
Anonymous:    0 kB
6000-7000 r--p 00000000 00:00 0
Anonymous:    0 kB
7000-8000 r--s 00000000 fe:00 13   /srv/usr/bin/clusterd
Anonymous:    0 kB
`
	got := unchanged(smaps, "/usr/bin/clusterd")
	want := []mapping{{0x1000, 0x2000}, {0x2000, 0x4000}}
	if !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestDropUnmapsTheProgram(t *testing.T) {
	before := mappedKiB(t)
	Drop()
	if after := mappedKiB(t); after >= before {
		t.Errorf("%d KiB of files were mapped before, and %d KiB after", before, after)
	}
}

// mappedKiB walks the page tables. The counters in /proc/self/status are only approximate.
func mappedKiB(t *testing.T) int {
	text, err := os.ReadFile("/proc/self/smaps_rollup")
	if err != nil {
		t.Fatal(err)
	}
	kib := map[string]int{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		kib[fields[0]], _ = strconv.Atoi(fields[1])
	}
	return kib["Rss:"] - kib["Anonymous:"]
}
