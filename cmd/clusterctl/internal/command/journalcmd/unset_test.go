package journalcmd

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestUnsetOptionsAreOnlyInJSON(t *testing.T) {
	for _, c := range []struct{ message, text, what string }{
		{`saved supersede=false take-over=true`, "saved, take-over true", "saved, supersede false, take-over true"},
		{`saved secret=s keep=""`, "saved, secret s", "saved, secret s, keep "},
		{`run command=false`, "run, command false", "run, command false"},
	} {
		e := eventOf(api.JournalEntry{JSON: fmt.Appendf(nil, `{"CLUSTERD_EVENT":%q,"CLUSTERD_WHO":"ann","MESSAGE":%q}`, registry.EventChange, c.message)})
		if _, text := new(eventQuery).sentence(e); text != c.text+"; by ann" || e.What != c.what {
			t.Errorf("%s: got %q and %q", c.message, text, e.What)
		}
	}
}
