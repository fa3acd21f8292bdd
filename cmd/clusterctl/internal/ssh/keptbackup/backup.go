package keptbackup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// The files of a backup's directory.
const (
	BackupFile = "cluster.backup"
	KeyFile    = "backup.key"
	EndFile    = "expires.json"
)

// Lifetime is how long a backup is kept.
const Lifetime = 30 * 24 * time.Hour

// Backup is a directory with a backup and its key.
type Backup struct {
	Dir string `json:"-"`
	// Cluster and Expires are zero if the directory has no [EndFile]. Such a backup never expires.
	Cluster string    `json:"cluster"`
	Expires time.Time `json:"expires"`
}

// DefaultDir is where backups are kept; empty for a user without a home.
func DefaultDir(getenv func(string) string) string {
	if state := getenv("XDG_STATE_HOME"); filepath.IsAbs(state) {
		return filepath.Join(state, "clusterctl/backups")
	}
	if home := getenv("HOME"); home != "" {
		return filepath.Join(home, ".local/state/clusterctl/backups")
	}
	return ""
}

// List returns the backups below parent that have their key beside them, oldest first.
func List(parent string) (all []Backup) {
	if parent == "" {
		return nil
	}
	dirs, _ := os.ReadDir(parent) // most users have none, and what they can't read gives them no access
	for _, dir := range dirs {
		b := Backup{Dir: filepath.Join(parent, dir.Name())}
		if _, err := os.Stat(filepath.Join(b.Dir, KeyFile)); err != nil || !dir.IsDir() {
			continue
		}
		text, err := os.ReadFile(filepath.Join(b.Dir, EndFile))
		if err != nil || json.Unmarshal(text, &b) != nil {
			b = Backup{Dir: b.Dir}
		}
		all = append(all, b)
	}
	return all
}

// WriteEnd records when the backup is to be deleted.
func (b Backup) WriteEnd() error {
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(b.Dir, EndFile), append(text, '\n'), 0o600)
}

// HasEnded says whether it is a backup of this cluster, and its time is over.
func (b Backup) HasEnded(cluster string, now time.Time) bool {
	return b.Cluster == cluster && !b.Expires.IsZero() && now.After(b.Expires)
}

// Delete removes the backup, and its directory unless the user has put other files there.
func (b Backup) Delete() error {
	for _, file := range []string{BackupFile, KeyFile, EndFile} { // List finds it again until the key is gone
		if err := os.Remove(filepath.Join(b.Dir, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	_ = os.Remove(b.Dir) // it fails if other files are left
	return nil
}
