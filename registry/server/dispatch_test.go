package server

import (
	"log/slog"
	"net/http/httptest"
	"testing"
)

func TestCallsAreAnnounced(t *testing.T) {
	calls := 0
	s, err := New(Config{OnCall: func() { calls++ }, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	s.handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil))
	if calls != 1 {
		t.Errorf("one call was announced %d times", calls)
	}
}
