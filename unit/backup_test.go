package unit

import (
	"fmt"
	"strings"
	"testing"
)

func TestBackupKeys(t *testing.T) {
	for lines, want := range map[string]string{
		"Backup=daily": "{daily backup} 1 [backup]",
		"Backup=Mon 03:00\nBackupSecret=far\nCopies=2": "{Mon 03:00 far} 2 [far]",
		"Backup=daily\nBackup=":                        "{ } 0 []",
		"Backup=daily\nBackupKeep=monthly=3  daily=7":  "<nil> {7 0 3}",
		"Backup=daily\nBackupKeep=7":                   "it takes daily=",
		"Backup=daily\nBackupKeep=daily=7 daily=1":     "at most once",
		"Backup=daily\nBackupKeep=weekly=0":            "weekly= needs a count",
		"Backup=daily\nBackupKeep=daily=-1":            "daily= needs a count",
		"BackupKeep=daily=7":                           "BackupKeep= has no effect",
		"Backup=often":                                 "not a calendar event",
		"BackupSecret=far":                             "no effect without Backup=",
		"Backup=daily\nGlobal=yes":                     "runs on every machine",
		"Backup=03:00; Mon":                            "{03:00; Mon backup}",
		"Backup=daily; soon":                           "not a calendar event",
		"Backup=daily;":                                "not a calendar event",
		"Backup=daily\nData=fresh":                     "Backup= and Data=fresh contradict",
	} {
		f, err := Parse("a.service", []byte("[Service]\nExecStart=/usr/bin/nsrun run -v data:/data busybox\n[X-Cluster]\n"+lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		var secrets []string
		for _, s := range f.Secrets("a.service") {
			secrets = append(secrets, s.Name)
		}
		o, err := f.Options("a.service")
		if got := fmt.Sprintln(o.Backup(), o.Replication().Copies, secrets, err, o.BackupKeep()); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
}
