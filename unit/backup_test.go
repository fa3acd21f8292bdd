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
		if got := fmt.Sprintln(o.Backup(), o.Replication().Copies, secrets, err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
}
