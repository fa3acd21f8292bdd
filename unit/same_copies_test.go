package unit

import "testing"

func TestWhichChangesOfReplicationRestart(t *testing.T) {
	for _, tt := range []struct {
		from, to string
		restarts bool
	}{
		{"Copies=2", "Copies=3", false},
		{"Copies=5", "Copies=2", false},
		{"Backup=daily", "Backup=daily\nBackupSecret=offsite", false},
		{"Copies=1", "Copies=2", true},
		{"Copies=2", "Copies=1", true},
		{"Copies=2\nCopies=1", "Copies=2\nCopies=3", true},
		{"Backup=daily", "Backup=daily\nCopies=2", true},
		{"", "Copies=1", true},
	} {
		var files []*File
		for _, keys := range []string{tt.from, tt.to} {
			f, err := Parse("db.service", []byte("[Service]\nExecStart=nsrun run -v data:/d db\n[X-Cluster]\n"+keys+"\n"))
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		if got := !files[0].SameOnMachine(files[1]); got != tt.restarts {
			t.Errorf("%q to %q: restarts: %v, want %v", tt.from, tt.to, got, tt.restarts)
		}
	}
}
