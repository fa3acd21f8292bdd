package dataset

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

var errCut = errors.New("power cut")

// failingDisk fails once it has done a number of calls.
type failingDisk struct{ callsLeft int }

func (d *failingDisk) SyncDir(string) error {
	d.callsLeft--
	if d.callsLeft < 0 {
		return errCut
	}
	return nil
}

func (d *failingDisk) WriteSync(tempDir, name string, data []byte) error {
	if err := d.SyncDir(tempDir); err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o600)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func stateIn(t *testing.T, dir string) *registry.DatasetReplica {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "state"))
	must(t, err)
	state, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: text})
	must(t, err)
	return state
}

const snapshot = "1.1.9"

func standby(t *testing.T, newest, mark string) (dir string) {
	dir = t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, "snapshots", snapshot), 0o700))
	state := &registry.DatasetReplica{Newest: newest, CurrentUnixMs: 5}
	must(t, os.WriteFile(filepath.Join(dir, "state"), registry.Encode(state), 0o600))
	if mark != "" {
		must(t, os.Mkdir(filepath.Join(dir, "arrival"), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, "arrival", mark), nil, 0o600))
	}
	return dir
}

func TestIncompleteSnapshotStaysNamedThroughEachInterruption(t *testing.T) {
	const calls = 3
	for mark, want := range map[string]string{"": "0_" + snapshot, "7_1.1.2": "7_" + snapshot} {
		for cutAfter := range calls {
			dir := standby(t, snapshot, mark)
			_, err := Convert(&failingDisk{cutAfter}, dir, stateIn(t, dir))
			if !errors.Is(err, errCut) || stateIn(t, dir).Newest != snapshot {
				t.Fatalf("cut after %d calls: %v, with the state %v", cutAfter, err, stateIn(t, dir))
			}
			for _, callsLeft := range []int{calls, 0} { // a repetition writes nothing
				state, err := Convert(&failingDisk{callsLeft}, dir, stateIn(t, dir))
				must(t, err)
				marks, err := os.ReadDir(filepath.Join(dir, "arrival"))
				must(t, err)
				isCurrent := state.Newest == "arrival" && state.CurrentUnixMs == 5
				if len(marks) != 1 || marks[0].Name() != want || !isCurrent {
					t.Errorf("cut after %d calls: the marks are %v, and the state is %v", cutAfter, marks, state)
				}
			}
		}
	}
}

func TestOtherStatesNeedNoWrite(t *testing.T) {
	for _, newest := range []string{"", "arrival", "1.1.8"} {
		dir := standby(t, newest, "7_"+snapshot)
		if state, err := Convert(&failingDisk{}, dir, stateIn(t, dir)); err != nil || state.Newest != newest {
			t.Errorf("%q: got %v, %v", newest, state, err)
		}
	}
}
