package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// linesMax is how many lines of a journal the page shows.
	linesMax = 500
	// linesPause gathers the lines of a busy unit, and journalPause is the wait after an error.
	linesPause, journalPause = 100 * time.Millisecond, 3 * time.Second
)

// lines is an event with news of a journal.
type lines struct {
	// Fresh says that they replace all earlier ones. Each connection begins so, and no line is shown twice.
	Fresh bool   `json:"fresh,omitempty"`
	Lines []line `json:"lines"`
	Keep  int    `json:"keep"`
	Note  string `json:"note,omitempty"`
}

type line struct {
	Time     int64  `json:"time"`   // in ms since 1970
	Source   string `json:"source"` // the machine or unit
	Priority string `json:"priority"`
	Text     string `json:"text"`
}

// source reads lines into a feed. ask has the times, Lines and Follow.
type source func(ctx context.Context, ask api.JournalRequest, to *feed) error

// feed gathers lines and notes until they are sent.
type feed struct {
	mu    sync.Mutex
	lines []line
	notes []string
	sent  bool
}

func (f *feed) add(l line) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines = append(f.lines[max(0, len(f.lines)+1-linesMax):], l) // a browser that is slow skips lines
}

// Write takes one note.
func (f *feed) Write(text []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if note := strings.TrimPrefix(strings.TrimSpace(string(text)), "clusterctl: note: "); !slices.Contains(f.notes, note) {
		f.notes = append(f.notes, note)
	}
	return len(text), nil
}

// flush passes on the news, if there is any.
func (f *feed) flush(to func(lines)) {
	f.mu.Lock()
	news := lines{Fresh: !f.sent, Lines: f.lines, Keep: linesMax, Note: strings.Join(f.notes, "\n")}
	f.lines, f.notes, f.sent = nil, nil, true
	f.mu.Unlock()
	if news.Fresh || len(news.Lines) > 0 || news.Note != "" {
		to(news)
	}
}

// sendLines shows the lines of a source in the view's period. If that is open, it follows them until ctx ends.
func (v *visit) sendLines(ctx context.Context, from source) {
	show := func(news lines) { send(v, "lines", news) }
	ask, err := filterOf(v.Request).request(time.Now().In(zoneOf(v.Request)))
	if err != nil {
		show(lines{Fresh: true, Keep: linesMax, Note: err.Error()})
		return
	}
	ask.Follow = ask.Follow && !v.once
	for {
		err := readLines(ctx, from, ask, show)
		complete := v.once || err == nil && !ask.Follow
		if complete || !backoff.Sleep(ctx, journalPause) {
			return
		}
	}
}

// readLines reads a source once. An error is also shown as a note.
func readLines(ctx context.Context, from source, ask api.JournalRequest, show func(lines)) error {
	var f feed
	reading, stop := context.WithCancel(ctx)
	var flushing sync.WaitGroup
	flushing.Go(func() {
		for pause := 3 * linesPause; ask.Follow && backoff.Sleep(reading, pause); pause = linesPause { // the first lines come together
			f.flush(show)
		}
	})
	err := from(reading, ask, &f)
	stop()
	flushing.Wait()
	if err != nil {
		fmt.Fprint(&f, err)
	}
	if ctx.Err() == nil {
		f.flush(show)
	}
	return err
}
