package output

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// LastBackup is the age of a volume's last backup.
func LastBackup(b api.BackupStatus, now time.Time) string {
	if b.Last.IsZero() {
		return "none recorded"
	}
	age := phrase.Age(now.Sub(b.Last)) + " ago"
	if b.Held {
		return age + " (not restored)"
	}
	return age
}

// PrintBackups prints a paragraph about the backups of a unit's volumes, if it has any.
func PrintBackups(w io.Writer, all []api.BackupStatus, now time.Time) {
	if len(all) > 0 {
		fmt.Fprintln(w)
	}
	for _, b := range all {
		fmt.Fprintf(w, "Last backup of %s: %s\n", b.Volume, WithNotes(LastBackup(b, now), strings.Map(phrase.Printable, b.Warning)))
	}
}
