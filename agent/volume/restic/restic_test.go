package restic

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	const password = "\nRESTIC_PASSWORD=hunter2\n"
	for _, row := range []struct{ name, text, want string }{
		{"a directory, as a shell would read it", "# ours\r\nexport RESTIC_REPOSITORY='/mnt/a b'\r" + password, "RESTIC_REPOSITORY:/mnt/a b]"},
		{"a byte order mark", "\ufeffRESTIC_REPOSITORY=/mnt" + password, "RESTIC_REPOSITORY:/mnt]"},
		{"UTF-16", "\xff\xfe#\x00\n\x00", "it lacks RESTIC_REPOSITORY="},
		{"the region's other name", "AWS_REGION=eu\nRESTIC_REPOSITORY=/mnt" + password, "AWS_DEFAULT_REGION:eu "},
		{"SFTP", "RESTIC_REPOSITORY=sftp:ada@host:/srv" + password, "sftp:ada@host:/srv]"},
		{"SFTP with a port", "RESTIC_REPOSITORY=sftp://ada@[::1]:2222//srv" + password, "2222//srv]"},
		{"S3 needs keys", "RESTIC_REPOSITORY=s3:host/bucket" + password, "it lacks AWS_ACCESS_KEY_ID="},
		{"a comment is not taken for a part of the value", "RESTIC_REPOSITORY=/mnt # ours" + password, "line 1 may end in a comment"},
		{"no password", "RESTIC_REPOSITORY=/mnt", "it lacks RESTIC_PASSWORD="},
		{"a relative directory", "RESTIC_REPOSITORY=mnt" + password, "is none of"},
		{"a kind that runs a program", "RESTIC_REPOSITORY=rclone:a:b" + password, "is none of"},
		{"a host that ssh would read as an option", "RESTIC_REPOSITORY=sftp:-v:/srv" + password, "is none of"},
		{"a variable that names a command", "RESTIC_PASSWORD_COMMAND=true", "line 1 sets none of"},
		{"a bare password is not repeated", "\nhunter2", "line 2 sets none of"},
	} {
		repo, err := Parse([]byte(row.text))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(repo.values)
		}
		if !strings.Contains(got, row.want) || err != nil && strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("RESTIC_REPOSITORY=/mnt\nRESTIC_PASSWORD='a'")
	f.Fuzz(func(t *testing.T, text string) {
		if repo, err := Parse([]byte(text)); err == nil && repo.values[passwordVariable] == "" {
			t.Fatal("accepted without a password")
		}
	})
}

func TestCauseHasNoKeys(t *testing.T) {
	repo := Repository{values: map[string]string{"AWS_ACCESS_KEY_ID": "AKIA1"}}
	if got := repo.cause("retrying\nFatal: no key AKIA1\nmore\n"); got != "no key $AWS_ACCESS_KEY_ID" {
		t.Error(got)
	}
}

func TestCause(t *testing.T) {
	const sftp = "Fatal: unable to open repository at sftp:h:/r: unable to start the sftp session, error: EOF\n"
	for _, row := range []struct{ name, said, want string }{
		{"ssh says why", "subprocess ssh: Host key verification failed.\r\n" + sftp, "unable to open repository at sftp:h:/r: Host key verification failed; check that root"},
		{"ssh's message is lost", sftp, "unable to open repository at sftp:h:/r: ssh has ended; check that root"},
		{"restic 0.14 can't read a file", `{"message_type":"error","error":{"Op":"lstat","Path":"/v/f","Err":5},"item":"/v/f"}`, "read /v/f: input/output error"},
		{"restic 0.18 can't read a file", `{"message_type":"error","error":{"message":"lstat /v/f: input/output error"},"item":"/v/f"}`, "read /v/f: input/output error"},
		{"a fatal error as JSON", `{"message_type":"exit_error","message":"Fatal: wrong password\nmore"}`, "wrong password"},
	} {
		if got := new(Repository).cause(row.said); !strings.HasPrefix(got, row.want) {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}

func TestRestoreIsSparseWhereResticCan(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for help, want := range map[string]bool{"--target": false, "--sparse": true} {
		script := fmt.Sprintf("#!/bin/sh\necho %s\necho \"$@\" >%s/args\n", help, dir)
		if err := errors.Join(os.WriteFile(dir+"/restic", []byte(script), 0o755), new(Repository).Restore(t.Context(), "id", dir)); err != nil {
			t.Fatal(err)
		}
		if args, _ := os.ReadFile(dir + "/args"); strings.Contains(string(args), "--sparse") != want {
			t.Errorf("with %s in its help, restic got %s", help, args)
		}
	}
}

func TestSnapshotOfAWrongClockIsNotTheLatest(t *testing.T) {
	at := func(day int) time.Time { return time.Date(2026, 5, day, 0, 0, 0, 0, time.UTC) }
	all := []Snapshot{{ID: "d", Parent: "c", Time: at(4)}, {ID: "c", Parent: "b", Time: at(3)}, {ID: "b", Parent: "a", Time: at(30)}, {ID: "a", Parent: "forgotten", Time: at(1)}}
	sortSnapshots(all)
	if got := all[0].ID + all[1].ID + all[2].ID + all[3].ID; got != "abcd" {
		t.Error(got)
	}
}

func TestEarliest(t *testing.T) {
	got := earliest(`    Next elapse: Tue 2026-05-05 00:00:00 CEST
       (in UTC): Mon 2026-05-04 22:00:00 UTC

    Next elapse: never

    Next elapse: Wed 2026-05-06 00:00:00 UTC
`)
	if !got.Equal(time.Date(2026, 5, 4, 22, 0, 0, 0, time.UTC)) {
		t.Error(got)
	}
}
