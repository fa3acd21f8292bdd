// Package failurelogs keeps the journals and events of a lab in which a test has failed.
package failurelogs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const (
	printedLines = 12
	commandLimit = 20 * time.Second
)

// Keep saves what happens in a lab from now on to bin/failures/TEST/LAB, if the test fails. Call it
// after arranging the lab's removal, and before the boot, which can fail too. A report of the
// race detector in a journal fails the test.
func Keep(t testing.TB, labName, bin string) {
	since := time.Now()
	t.Cleanup(func() {
		if !t.Failed() && !hasRaceDetector(bin) {
			return
		}
		if err := save(t, labName, bin, since); err != nil {
			t.Errorf("keep the journals of lab %s: %v", labName, err)
		}
	})
}

func save(t testing.TB, labName, bin string, since time.Time) error {
	l, err := lab.Open(labName, nil)
	if err != nil {
		return err
	}
	machines, err := l.Status()
	if err != nil {
		return err
	}
	from := fmt.Sprint("--since=@", since.Unix())
	journal := func(machine, priority string) string { // the host reads it, since the machine may be off or paused
		return output(labName, "journalctl", "--directory", filepath.Join(l.Dir(machine), "log/journal"),
			"--quiet", "--output=short-precise", "--priority", priority, from)
	}
	files := map[string]string{}
	for _, m := range machines {
		text := journal(m.Name, "debug")
		files[m.Name+".journal"] = text
		if report, found := firstRace(text); found {
			t.Errorf("data race on %s:%s", m.Name, report)
		}
	}
	if !t.Failed() {
		return nil
	}
	files["events"] = output(labName, filepath.Join(bin, "clusterctl"), "events", "--lines=-1", from)
	files["status"] = output(labName, filepath.Join(bin, "clusterctl"), "status")
	t.Logf("last events:\n%s", tail(files["events"]))
	for _, m := range machines {
		t.Logf("last warnings of %s (%s):\n%s", m.Name, m.State, tail(journal(m.Name, "warning")))
	}
	dir, err := filepath.Abs(filepath.Join(bin, "failures", t.Name(), labName))
	if err != nil {
		return err
	}
	t.Logf("the journals, events and status are in %s", dir)
	return replaceDir(dir, files)
}

func replaceDir(dir string, files map[string]string) error {
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// output is what a command prints. Its failure is evidence, too.
func output(labName, program string, args ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+labName)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s%s: %v\n", out, filepath.Base(program), err)
	}
	return string(out)
}

// tail leaves out the lines of etcd, which repeats every few seconds that a member is dead.
func tail(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "]: etcd: ") })
	return strings.Join(lines[max(0, len(lines)-printedLines):], "\n")
}
