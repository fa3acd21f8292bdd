package route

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
