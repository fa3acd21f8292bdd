package etcd

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

// TestQuietZap: what etcd repeats many times a minute fills no log, and what it
// says besides is still there.
func TestQuietZap(t *testing.T) {
	var text bytes.Buffer
	log := quietZap(slog.New(slog.NewTextHandler(&text, nil)))
	for range 1000 {
		log.Warn("dropped internal Raft message")
		log.Warn("failed to apply request")
	}
	log.Warn("apply request took too long")
	for message, want := range map[string]int{"dropped internal": 10, "failed to apply": 0, "too long": 1} {
		if n := strings.Count(text.String(), message); n != want {
			t.Errorf("%q is logged %d times, want %d", message, n, want)
		}
	}
}
