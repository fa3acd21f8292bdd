package version

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestWhichCallersAreAdmitted(t *testing.T) {
	for _, row := range []struct {
		caller         Number // 0: it names no release
		calls, mayJoin bool
	}{
		{0, true, false},
		{Previous - 1, false, false},
		{Previous, true, false},
		{Current, true, true},
		{Current + 1, true, true},
		{Current + 2, false, false},
	} {
		header := http.Header{}
		if row.caller != 0 {
			header.Set(api.HeaderRelease, fmt.Sprint(uint32(row.caller)))
		}
		calls := Admit(header) == nil
		mayJoin := calls && AdmitJoin(header) == nil
		if calls != row.calls || mayJoin != row.mayJoin {
			t.Errorf("%d: it may call: %t; it may join: %t", row.caller, calls, mayJoin)
		}
	}
}
