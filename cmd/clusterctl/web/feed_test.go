package web

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestFeedKeepsTheLastLinesAndEachNote(t *testing.T) {
	var f feed
	for i := range int64(3 * linesMax) {
		f.add(line{Time: i})
	}
	for _, note := range []string{"m1 is dead", "clusterctl: note: m2 is dead\n", "m1 is dead"} {
		fmt.Fprint(&f, note)
	}
	var sent []lines
	for range 2 {
		f.flush(func(news lines) { sent = append(sent, news) })
	}
	if len(sent) != 1 {
		t.Fatalf("%d batches were sent, want 1", len(sent))
	}
	if got := sent[0].Lines; len(got) != linesMax || got[0].Time != 2*linesMax {
		t.Errorf("it has %d lines, from number %d", len(got), got[0].Time)
	}
	if got := sent[0].Note; got != "m1 is dead\nm2 is dead" {
		t.Errorf("the notes are %q", got)
	}
}

func TestSourceIsReadAgainOnlyIfLinesMayBeMissing(t *testing.T) {
	for _, c := range []struct {
		name, query string
		once        bool
		failures    int
		reads       int
		shows       string
	}{
		{name: "an open period, whose connection ends", reads: 4, shows: "a line"},
		{name: "a closed period", query: "to=now", reads: 1, shows: "a line"},
		{name: "a closed period after a failure", query: "to=now", failures: 1, reads: 2, shows: "connection lost"},
		{name: "a tab that polls", once: true, failures: 1, reads: 1, shows: "connection lost"},
		{name: "a wrong time", query: "to=soon", shows: "is not a time"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*journalPause+time.Second)
			defer cancel()
			out, reads := httptest.NewRecorder(), 0
			v := &visit{Request: httptest.NewRequest("GET", "/events?"+c.query, nil), out: out, once: c.once}
			v.sendLines(ctx, func(_ context.Context, _ api.JournalRequest, to *feed) error {
				if reads++; reads <= c.failures {
					return errors.New("connection lost")
				}
				to.add(line{Text: "a line"})
				return nil
			})
			if reads != c.reads || !strings.Contains(out.Body.String(), c.shows) {
				t.Errorf("%s: %d reads, want %d; the browser got %s", c.name, reads, c.reads, out.Body)
			}
		})
	}
}
