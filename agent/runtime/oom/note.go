package oom

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Notes is a directory with a note for each unit that has had a process killed.
type Notes string

// SystemNotes is where nsrun and the agent keep them.
const SystemNotes Notes = "/run/clusterd/oom"

// Note is about the runs of a unit that have ended.
type Note struct {
	Kills    uint32 // in all of them
	EndedRun bool   // the last one had a kill, and its main process ended by SIGKILL
}

func (d Notes) file(unit string) string { return string(d) + "/" + unit }

// Read returns a unit's note; zero if it has none.
func (d Notes) Read(unit string) Note {
	data, _ := kvfile.ReadFile(d.file(unit))
	kills, ended, _ := strings.Cut(strings.TrimSpace(string(data)), " ")
	n, _ := strconv.ParseUint(kills, 10, 32)
	return Note{Kills: uint32(n), EndedRun: ended == "true"}
}

// Add adds a run to a unit's note. It does nothing where the directory's parent is
// missing: no agent is there to read the note.
func (d Notes) Add(unit string, run Note) error {
	old := d.Read(unit)
	if run.Kills += old.Kills; run == old {
		return nil
	}
	if err := os.Mkdir(string(d), 0o755); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return atomicfile.Write(d.file(unit), fmt.Appendf(nil, "%d %t\n", run.Kills, run.EndedRun), 0o644)
}

// Forget removes a unit's note, if it has one.
func (d Notes) Forget(unit string) error {
	if err := os.Remove(d.file(unit)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
