package accesslog

import (
	"context"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLinesAreDroppedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		journal, to := io.Pipe()
		log := New(to)
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			log.Run(ctx)
			to.Close()
		}()
		entry := Entry{Request: httptest.NewRequest("GET", "/"+strings.Repeat("x", 2*valueBytesMax), nil)}
		add := func(n int) {
			for range n {
				log.Add(entry)
			}
			time.Sleep(time.Second)
		}
		for range 5 { // below the rate, while the journal reads nothing
			add(linesPerSecondMax / 2)
		}
		stalled := log.Dropped()
		read := make(chan []byte)
		go func() {
			text, _ := io.ReadAll(journal)
			read <- text
		}()
		add(0)
		entry.Request = httptest.NewRequest("GET", "/", nil)
		add(linesPerSecondMax + 7)
		stop()
		text := string(<-read)
		lines := uint64(strings.Count(text, "client="))
		if stalled == 0 || log.Dropped() != stalled+7 || lines+log.Dropped() != linesPerSecondMax*7/2+7 || !strings.HasSuffix(text, "\ndropped=7\n") {
			t.Errorf("%d lines; %d dropped while the journal stalled, %d in all; the end: %s", lines, stalled, log.Dropped(), text[len(text)-50:])
		}
	})
}
