//go:build linux

package unpack

import (
	"bufio"
	"os"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

// DiskUsage estimates the space that a layer of the store takes, from the list of [WriteSums].
func DiskUsage(store *image.Store, diffID image.Digest) (usage diskspace.Amount, _ error) {
	const blockBytes = 4096
	add := func(bytes int64) {
		usage = usage.Plus(diskspace.Amount{Bytes: (bytes + blockBytes - 1) / blockBytes * blockBytes, Inodes: 1})
	}
	f, err := os.Open(store.SumsPath(diffID))
	if err != nil {
		return usage, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 64<<10)
	for lines.Scan() {
		looks, _, _ := strings.Cut(lines.Text(), ` "`)
		switch words := strings.Fields(looks); {
		case strings.HasPrefix(looks, bytesLine):
		case strings.HasPrefix(looks, "d"):
			add(blockBytes)
		case len(words) >= 5: // a regular file, which ends with its size and its checksum
			bytes, _ := strconv.ParseInt(words[len(words)-2], 10, 64) // damage only spoils the estimate
			add(bytes)
		default:
			add(0)
		}
	}
	for _, beside := range []string{store.SumsPath(diffID), store.FramePath(diffID)} {
		if info, err := os.Stat(beside); err == nil {
			add(info.Size())
		}
	}
	return usage, lines.Err()
}
