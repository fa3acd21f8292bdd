package machine

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// DiskUser is something that takes room on a disk.
type DiskUser struct {
	Name          string
	Bytes, Inodes uint64
}

// diskPlace is where a user of the disk keeps its files.
type diskPlace struct{ name, path string }

// diskPlaces lists the places to which the cluster writes below root. dataDir is clusterd's.
func diskPlaces(root, dataDir string) []diskPlace {
	nsrun := filepath.Join(root, "var/lib/nsrun")
	places := []diskPlace{
		{"images", nsrun + "/images"},
		{"the pool of replicated volumes", nsrun + "/pool.img"},
		{"the pool of replicated volumes", nsrun + "/pool"},
		{"containers", nsrun + "/containers"},
		{"programs", filepath.Join(root, "var/lib/clusterd-programs")},
		{"the journal", filepath.Join(root, "var/log/journal")},
		{"clusterd's data", dataDir},
	}
	volumes, _ := os.ReadDir(nsrun + "/volumes") // there may be none
	for _, v := range volumes {
		if v.IsDir() && !strings.HasPrefix(v.Name(), ".") { // a link leads into the pool
			name := "volume " + strings.ToValidUTF8(v.Name(), "?")
			places = append(places, diskPlace{name, nsrun + "/volumes/" + v.Name()})
		}
	}
	return places
}

// Users measures who takes the disk's room, by reading all their directories. What is not the
// cluster's is "other files". The error is that of ctx: half a count would blame the wrong user.
func (d Disk) Users(ctx context.Context, root, dataDir string) ([]DiskUser, error) {
	var users []DiskUser
	others := DiskUser{Name: "other files", Bytes: d.UsedBytes, Inodes: d.UsedInodes}
	for _, place := range diskPlaces(root, dataDir) {
		if there, err := DiskOf(place.path); err != nil || there.ID != d.ID {
			continue
		}
		user := DiskUser{Name: place.name}
		if err := user.add(ctx, place.path); err != nil {
			return nil, err
		}
		others.Bytes -= min(user.Bytes, others.Bytes)
		others.Inodes -= min(user.Inodes, others.Inodes)
		if strings.HasSuffix(place.path, ".img") {
			user.Bytes -= min(d.LentBytes, user.Bytes)
		}
		users = append(users, user)
	}
	return append(users, others), nil
}

// add counts a tree, without what is mounted in it. Each name of a file has its share of the blocks.
func (u *DiskUser) add(ctx context.Context, top string) error {
	var device uint64
	return filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || ctx.Err() != nil { // files come and go
			return ctx.Err()
		}
		info, err := entry.Info()
		if err != nil {
			return nil
		}
		st := info.Sys().(*syscall.Stat_t)
		if path == top {
			device = uint64(st.Dev)
		}
		names := max(uint64(st.Nlink), 1)
		if entry.IsDir() {
			names = 1
		}
		if entry.IsDir() && uint64(st.Dev) != device {
			return filepath.SkipDir
		}
		u.Bytes += uint64(st.Blocks) * 512 / names
		u.Inodes++
		return nil
	})
}

// Largest names the users that have most of what is scarce on the disk, the largest first.
func (d Disk) Largest(users []DiskUser) string {
	const namedMax = 3
	taken := func(u DiskUser) uint64 { return u.Bytes }
	whole := d.UsedBytes
	describe := phrase.Size
	if d.LacksInodes() {
		taken = func(u DiskUser) uint64 { return u.Inodes }
		whole = d.UsedInodes
		describe = func(inodes uint64) string { return fmt.Sprint(inodes, " files") }
	}
	users = slices.DeleteFunc(slices.Clone(users), func(u DiskUser) bool { return taken(u) <= whole/100 })
	slices.SortStableFunc(users, func(a, b DiskUser) int { return cmp.Compare(taken(b), taken(a)) })
	var words []string
	for _, u := range users[:min(len(users), namedMax)] {
		words = append(words, fmt.Sprintf("%s (%s)", u.Name, describe(taken(u))))
	}
	return strings.Join(words, ", ")
}
