package api

import (
	"context"
	"io"
	"iter"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// talker is a server that streams some lines. When the client hangs up, it ends its stream regularly.
type talker struct{ lines int }

func (s talker) RoundTrip(r *http.Request) (*http.Response, error) {
	body, w := io.Pipe()
	context.AfterFunc(r.Context(), func() { w.Close() })
	go func() {
		for range s.lines {
			io.WriteString(w, `{"MESSAGE":"hello","__REALTIME_TIMESTAMP":"1"}`+"\n")
		}
	}()
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {MediaLines}}, Body: body}, nil
}

// readSlowly counts the lines of a stream as a pager does, with a long pause after each.
func readSlowly[Line any](stream iter.Seq2[Line, error]) (lines int, end error) {
	for _, err := range stream {
		if err != nil {
			return lines, err
		}
		lines++
		time.Sleep(time.Hour)
	}
	return lines, nil
}

func TestOnlyTheSendersSilenceEndsAStream(t *testing.T) {
	for name, read := range map[string]func(context.Context, *Client) (int, error){
		"watch": func(ctx context.Context, c *Client) (int, error) { return readSlowly(c.Watch(ctx)) },
		"journal": func(ctx context.Context, c *Client) (int, error) {
			return readSlowly(c.ReadJournal(ctx, JournalRequest{}))
		},
		"lines": func(ctx context.Context, c *Client) (int, error) {
			return readSlowly(Call[None, Unit]{Method: "GET", Path: "/lines"}.Lines(ctx, c, None{}, "read"))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, err := Dial("unix:///unused", nil)
			if err != nil {
				t.Fatal(err)
			}
			c.endpoints[0].http.Transport = talker{lines: 3}
			if lines, end := read(t.Context(), c); lines != 3 || ExitCode(end) != ExitNoAnswer {
				t.Errorf("%s: got %d lines and %v, want 3 and a lost connection", name, lines, end)
			}
		})
	}
}
