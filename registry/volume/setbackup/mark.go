package setbackup

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/calls/backupcalls"
)

const (
	togetherTag = "together="
	// separator is in no volume's name. restic would split a tag at a comma.
	separator = "+"
)

// Mark makes the snapshots of several volumes one backup.
type Mark struct {
	Instant time.Time `json:"instant"` // by the control machine's clock, and so the same for all primaries
	Volumes []string  `json:"volumes"` // all that belong to the backup, also those that could not take part
}

// Tag returns the tag with which restic stores the volumes of a mark.
func Tag(volumes []string) string { return togetherTag + strings.Join(volumes, separator) }

// VolumesIn reads [Tag] among a backup's tags; nil: the backup has no mark.
func VolumesIn(tags []string) []string {
	for _, tag := range tags {
		if names, is := strings.CutPrefix(tag, togetherTag); is {
			return strings.Split(names, separator)
		}
	}
	return nil
}

// Catalog has the instants of each volume's backups, in Unix nanoseconds.
type Catalog map[string]map[int64]bool

// Add makes a volume one of those that count. The list may have the backups of others, too.
func (c Catalog) Add(volume string, list []backupcalls.Backup) {
	c[volume] = map[int64]bool{}
	for _, b := range list {
		if b.Volume == volume {
			c[volume][b.Instant.UnixNano()] = true
		}
	}
}

// Members returns the volumes in a backup's mark, without those that don't count, such as a removed one.
func (c Catalog) Members(b backupcalls.Backup) []string {
	return slices.DeleteFunc(VolumesIn(b.Tags), func(volume string) bool { return c[volume] == nil })
}

// IsComplete says that a backup has a mark, and that all its members have a backup of its instant.
func (c Catalog) IsComplete(b backupcalls.Backup) bool {
	members := c.Members(b)
	lacksIt := func(volume string) bool { return !c[volume][b.Instant.UnixNano()] }
	return len(members) > 0 && !slices.ContainsFunc(members, lacksIt)
}
