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

	"github.com/clusterd/clusterd/agent/atomicfile"
	"github.com/clusterd/clusterd/agent/kvfile"
	"github.com/clusterd/clusterd/unit/health"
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

// HealthDir holds a file for each running container with a check, named after it. The
// file changes when there is news.
func (d *Dir) HealthDir() string { return filepath.Join(d.run, "health") }

func (d *Dir) newsFile(name string) string    { return filepath.Join(d.HealthDir(), name) }
func (d *Dir) resultsFile(name string) string { return filepath.Join(d.run, "results", name) }

// Health returns what is known of a container's health; the error is
// fs.ErrNotExist when nothing is known.
func (d *Dir) Health(c *Container) (*Health, error) {
	h, err := d.HealthNews(c.Name)
	if err != nil {
		return nil, err
	}
	if h.ID != c.ID {
		return nil, fs.ErrNotExist
	}
	if data, err := kvfile.ReadFile(d.resultsFile(c.Name)); err == nil {
		results := Health{State: health.State{Status: h.Status}}
		if results.decode(data) == nil && results.ID == c.ID {
			h.State = results.State
		}
	}
	return h, nil
}

// HealthNews returns the health, without results, of whichever container has, or had, a
// name.
func (d *Dir) HealthNews(name string) (*Health, error) {
	data, err := kvfile.ReadFile(d.newsFile(name))
	if err != nil {
		return nil, err
	}
	h := &Health{}
	return h, h.decode(data)
}

// SetHealth keeps it.
func (d *Dir) SetHealth(name string, h *Health) error {
	if len(h.Log) > 0 {
		if err := writeIn(d.resultsFile(name), h.results()); err != nil {
			return err
		}
	}
	news := h.news()
	if has, err := kvfile.ReadFile(d.newsFile(name)); err == nil && bytes.Equal(has, news) {
		return nil
	}
	return writeIn(d.newsFile(name), news)
}

// dropHealth forgets it.
func (d *Dir) dropHealth(name string) {
	os.Remove(d.newsFile(name))
	os.Remove(d.resultsFile(name))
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

func (h *Health) news() []byte {
	var w kvfile.Writer
	w.Text("id", h.ID)
	w.Text("unit", h.Unit)
	w.Text("status", string(h.Status))
	w.Text("because", h.Because)
	w.Flag("startup", h.Startup)
	if h.Checker.PID != 0 {
		w.Text("checker", strings.TrimSpace(h.Checker.String()))
	}
	return w.Bytes()
}

func (h *Health) results() []byte {
	var w kvfile.Writer
	w.Text("id", h.ID)
	w.Int("streak", int64(h.Streak))
	w.Flag("startup", h.Startup)
	w.Int("passed", int64(h.Passed))
	w.Int("failed", int64(h.Failed))
	for _, r := range h.Log {
		w.Put("result", r.Start.UTC().Format(time.RFC3339Nano), r.End.UTC().Format(time.RFC3339Nano), strconv.Itoa(r.Exit), r.Output)
	}
	return w.Bytes()
}

// decode reads either file.
func (h *Health) decode(data []byte) error {
	return kvfile.Read(data, func(l kvfile.Line) (err error) {
		number := func(to *int) error {
			n, err := l.Int()
			*to = int(n)
			return err
		}
		switch l.Name {
		case "id":
			h.ID = l.Text()
		case "unit":
			h.Unit = l.Text()
		case "because":
			h.Because = l.Text()
		case "status":
			h.Status = health.Status(l.Text())
		case "startup":
			h.Startup = true
		case "streak":
			return number(&h.Streak)
		case "passed":
			return number(&h.Passed)
		case "failed":
			return number(&h.Failed)
		case "checker":
			var checker *Live
			if checker, err = parseLive(l.Text()); err == nil {
				h.Checker = *checker
			}
		case "result":
			var r health.Result
			r, err = decodeResult(l)
			h.Log = append(h.Log, r)
		}
		return err
	})
}

func decodeResult(l kvfile.Line) (health.Result, error) {
	start, err1 := time.Parse(time.RFC3339Nano, l.Text())
	end, err2 := time.Parse(time.RFC3339Nano, value(l, 1))
	exit, err3 := strconv.Atoi(value(l, 2))
	return health.Result{Start: start, End: end, Exit: exit, Output: value(l, 3)}, errors.Join(err1, err2, err3)
}

// LeaveHealth stops all checks of a container that this process is stopping: they may fail
// then, and that must have no effect on it.
func (d *Dir) LeaveHealth(c *Container) {
	h, err := d.Health(c)
	if err != nil {
		return
	}
	if h.Checker, err = Self(); err == nil {
		_ = d.SetHealth(c.Name, h) // it stops anyway
	}
}
