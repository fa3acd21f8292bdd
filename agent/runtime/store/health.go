package store

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Health is the health of a running container with a check. The process that checks it continues
// from there after a restart. It is kept in two files: one that changes when there is news,
// which others follow, and one that is written with each check.
type Health struct {
	ID   string // the container's: its name may belong to another by now
	Unit string // likewise
	health.State
	Because string // what the last check said when Status changed, unless it is healthy
	// Checker is the process that looks after the container while it starts, or stops it;
	// all others leave it alone meanwhile.
	Checker Live
}

// Claimed says whether other processes must leave the container's check alone now.
func (h *Health) Claimed() bool { return h.Checker.PID != 0 && h.Checker.Alive() }

// HealthFiles store the [Health] of running containers. They are gone after a reboot.
type HealthFiles struct{ run string }

// Health returns the health files of the machine's containers.
func (d *Dir) Health() HealthFiles { return HealthFiles{run: d.run} }

// Dir holds a file for each running container with a check, named after it. The
// file changes when there is news.
func (f HealthFiles) Dir() string { return filepath.Join(f.run, "health") }

// Socket is where the process that runs the checks takes requests for extra ones.
func (f HealthFiles) Socket() string { return filepath.Join(f.run, "health.sock") }

func (f HealthFiles) newsFile(name string) string    { return filepath.Join(f.Dir(), name) }
func (f HealthFiles) resultsFile(name string) string { return filepath.Join(f.run, "results", name) }

// Read returns what is known of a container's health; the error is
// fs.ErrNotExist when nothing is known.
func (f HealthFiles) Read(c *Container) (*Health, error) {
	h, err := f.ReadNews(c.Name)
	if err != nil {
		return nil, err
	}
	if h.ID != c.ID {
		return nil, fs.ErrNotExist
	}
	if data, err := kvfile.ReadFile(f.resultsFile(c.Name)); err == nil {
		results := Health{State: health.State{Status: h.Status}}
		if kvfile.Decode(data, results.results) == nil && results.ID == c.ID {
			h.State = results.State
		}
	}
	return h, nil
}

// ReadNews returns the health, without results, of whichever container has, or had, a
// name.
func (f HealthFiles) ReadNews(name string) (*Health, error) {
	data, err := kvfile.ReadFile(f.newsFile(name))
	if err != nil {
		return nil, err
	}
	h := &Health{}
	return h, kvfile.Decode(data, h.news)
}

// Write stores a container's health.
func (f HealthFiles) Write(name string, h *Health) error {
	if len(h.Log) > 0 {
		if err := writeIn(f.resultsFile(name), kvfile.Encode(h.results)); err != nil {
			return err
		}
	}
	news := kvfile.Encode(h.news)
	if has, err := kvfile.ReadFile(f.newsFile(name)); err == nil && bytes.Equal(has, news) {
		return nil
	}
	return writeIn(f.newsFile(name), news)
}

// drop forgets a container's health. A file that stays has this container's ID, and counts for no other.
func (f HealthFiles) drop(name string) {
	os.Remove(f.newsFile(name))
	os.Remove(f.resultsFile(name))
}

// writeIn writes a file in a directory that may have to be made.
func writeIn(file string, data []byte) error {
	err := atomicfile.Write(file, data, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(filepath.Dir(file), 0o700); err == nil {
			err = atomicfile.Write(file, data, 0o600)
		}
	}
	return err
}

func (h *Health) news(c *kvfile.Codec) {
	kvfile.Text(c, "id", &h.ID)
	kvfile.Text(c, "unit", &h.Unit)
	kvfile.Text(c, "status", &h.Status)
	kvfile.Text(c, "because", &h.Because)
	kvfile.Flag(c, "startup", &h.Startup)
	kvfile.Custom(c, "checker", func() []string {
		if h.Checker.PID == 0 {
			return nil
		}
		return []string{strings.TrimSpace(h.Checker.String())}
	}, func(l kvfile.Line) error {
		checker, err := parseLive(l.Text())
		if err == nil {
			h.Checker = *checker
		}
		return err
	})
}

func (h *Health) results(c *kvfile.Codec) {
	kvfile.Text(c, "id", &h.ID)
	kvfile.Int(c, "streak", &h.Streak)
	kvfile.Flag(c, "startup", &h.Startup)
	kvfile.Int(c, "passed", &h.Passed)
	kvfile.Int(c, "failed", &h.Failed)
	kvfile.Each(c, "result", &h.Log, encodeResult, decodeResult)
}

func encodeResult(r health.Result) []string {
	return []string{r.Start.UTC().Format(time.RFC3339Nano), r.End.UTC().Format(time.RFC3339Nano), strconv.Itoa(r.Exit), r.Output}
}

func decodeResult(l kvfile.Line) (health.Result, error) {
	start, err1 := time.Parse(time.RFC3339Nano, l.Text())
	end, err2 := time.Parse(time.RFC3339Nano, l.Value(1))
	exit, err3 := strconv.Atoi(l.Value(2))
	return health.Result{Start: start, End: end, Exit: exit, Output: l.Value(3)}, errors.Join(err1, err2, err3)
}

// Leave stops all checks of a container that this process is stopping: they may fail
// then, and that must have no effect on it.
func (f HealthFiles) Leave(c *Container) {
	h, err := f.Read(c)
	if err != nil {
		return
	}
	if h.Checker, err = Self(); err == nil {
		_ = f.Write(c.Name, h) // it stops anyway
	}
}
