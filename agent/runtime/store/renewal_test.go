package store

import (
	"errors"
	"os"
	"os/exec"
	"testing"
)

func TestANewImageReplacesOnlyTheFilesOfTheOldOne(t *testing.T) {
	const name = "image-volume.web..app"
	const ship = "mkdir lib; echo one >lib/code; ln -s lib/code link; touch -d 2020-01-01 lib/code lib ."
	for program, want := range map[string]error{
		"cat link":             nil,
		"chmod -R go= .":       nil,
		"echo two >lib/code":   errWritten,
		"echo more >>link":     errWritten,
		"touch lib/data":       errWritten,
		"mkdir data":           errWritten,
		"rm link":              errWritten,
		"mv lib/code lib/data": errWritten,
		"ln -sf lib/data link": errWritten,
	} {
		d := testDir(t)
		run := func(script string) error {
			return exec.Command("sh", "-ec", `mkdir -p "$0"; cd "$0"; `+script, d.Volumes().Entry(name)).Run()
		}
		old := []string{"old"}
		err := errors.Join(run(ship), d.Volumes().noteShipped(name, d.Volumes().Entry(name), old), run(program))
		if err := errors.Join(err, d.Volumes().RenewImplicit(name, old), run("test -d lib")); err != nil {
			t.Fatalf("%s, with the same image: %v", program, err)
		}
		got := d.Volumes().RenewImplicit(name, []string{"new"})
		_, gone := os.Stat(d.Volumes().Entry(name))
		if (gone != nil) != (want == nil) || !errors.Is(got, want) {
			t.Errorf("%s: got %v, and the volume: %v", program, got, gone)
		}
	}
}
