package restic

import (
	"os"
	"testing"
)

func TestBackupShowsItsProgress(t *testing.T) {
	const size = 8 << 20
	// The shell reads the first line of the file itself, and waits until that is reported.
	const halfway = "#!/bin/sh\nread -r line <rows/file\n" +
		"for i in $(seq 600); do [ -e seen ] || sleep 0.1; done\necho '{\"snapshot_id\": \"1\"}'\n"
	dir := t.TempDir()
	content := make([]byte, size)
	content[1000] = '\n'
	for _, err := range []error{
		os.Mkdir(dir+"/rows", 0o700), os.WriteFile(dir+"/rows/file", content, 0o600),
		os.WriteFile(dir+"/restic", []byte(halfway), 0o700),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	var read, total int64
	r := &Repository{Progress: func(bytes, of int64) {
		read = bytes
		total = of
		_ = os.WriteFile(dir+"/seen", nil, 0o600) // without it, the backup only takes longer
	}}
	if _, err := r.Backup(t.Context(), dir, "rows", Labels{}, ""); err != nil {
		t.Fatal(err)
	}
	if read <= 1000 || read >= total || total < size {
		t.Errorf("%d of %d bytes are reported", read, total)
	}
}
