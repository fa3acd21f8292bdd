package handler

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestBodyOfUnknownLength(t *testing.T) {
	why := strings.Repeat("x", 200<<10)
	for limit, wantExit := range map[int64]int{1 << 20: 0, 100 << 10: api.ExitUsage} {
		request := httptest.NewRequest(http.MethodPost, "/apply", io.MultiReader(strings.NewReader(`{"why":"`+why+`"}`)))
		request.Body = http.MaxBytesReader(nil, request.Body, limit)
		var a api.Apply
		err := (&Request{Request: request}).Decode(&a)
		if api.ExitCode(err) != wantExit || err == nil && a.Why != why {
			t.Errorf("with a limit of %d: read %d bytes, %v", limit, len(a.Why), err)
		}
	}
}

func TestFirstValue(t *testing.T) {
	for _, tt := range []struct {
		text, value string
		entries     int
	}{
		{` {"a":1,"b":2} {"c":[1,2]}`, `{"a":1,"b":2}`, 0},
		{`{"a":[1,[2,3],{"b":4,"c":5}]}`, `{"a":[1,[2,3],{"b":4,"c":5}]}`, 3},
		{`["],\",", "\\", 1]x`, `["],\",", "\\", 1]`, 2},
		{`{` + strings.Repeat(`"":0,`, fieldsMax+5), `{` + strings.Repeat(`"":0,`, fieldsMax+5), 5},
		{`["\`, `["\`, 0},
		{`]`, `]`, 0},
		{" \n", "", 0},
	} {
		if value, entries := firstValue([]byte(tt.text)); string(value) != tt.value || entries != tt.entries {
			t.Errorf("%s: got %s with %d entries, want %s with %d", tt.text, value, entries, tt.value, tt.entries)
		}
	}
}

func TestTooManyEntriesAreNotDecoded(t *testing.T) {
	body := `{"changes":[` + strings.Repeat("{},", entriesMax+1) + `{}]}`
	var a api.Apply
	err := (&Request{Request: httptest.NewRequest(http.MethodPost, "/apply", strings.NewReader(body))}).Decode(&a)
	if api.ExitCode(err) != api.ExitUsage || !strings.Contains(err.Error(), "at most 500000") || a.Changes != nil {
		t.Errorf("decoded %d changes, %v", len(a.Changes), err)
	}
}

func TestWatchTakesAllUnitsOfALargeCluster(t *testing.T) {
	const units = 1_000_000
	body := `{"names":[` + strings.Repeat(`"a.service",`, units-1) + `"a.service"]}`
	var watch api.WatchRequest
	if err := queued(t.Context(), NewQueue(), body).decode(&watch, api.Spec(api.WatchCall)); err != nil || len(watch.Names) != units {
		t.Errorf("decoded %d names, %v", len(watch.Names), err)
	}
}
