package journalcopy

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

func TestStreamsOf(t *testing.T) {
	for fields, want := range map[string]string{
		`"_SYSTEMD_UNIT":"init.scope","_PID":"1","UNIT":"a.service"`:                        "[a.service]",
		`"_SYSTEMD_UNIT":"b.service","_PID":"7","UNIT":"a.service"`:                         "[b.service]",
		`"_UID":"0","OBJECT_SYSTEMD_UNIT":"a.service","COREDUMP_UNIT":"a.service"`:          "[a.service]",
		`"_UID":"9","OBJECT_SYSTEMD_UNIT":"a.service"`:                                      "[]",
		`"_UID":"0","OBJECT_SYSTEMD_UNIT":"audit"`:                                          "[]",
		`"UNIT":["x","y"],"_SYSTEMD_UNIT":"a.service","CLUSTERD_EVENT":"change"`:            "[a.service]",
		`"_SYSTEMD_UNIT":"clusterd.service","CLUSTERD_EVENT":"change"`:                      "[clusterd.service audit]",
		`"_SYSTEMD_UNIT":"` + string(unit.Name("a.service").StandIn()) + `","MESSAGE":[27]`: "[a.service]",
	} {
		if got := fmt.Sprint(streamsOf([]byte("{" + fields + "}"))); got != want {
			t.Errorf("%s: %s, want %s", fields, got, want)
		}
	}
}

// A line that did not fit would be refused, and hold up all later ones.
func TestLongEntriesAreCut(t *testing.T) {
	for _, value := range []string{
		`"` + strings.Repeat("x", 5000) + `"`, `"` + strings.Repeat("<€", 5000) + `"`,
		"[" + strings.Repeat("27,", 5000) + "255]", "[" + strings.Repeat(`"again",`, 1000) + `""]`,
	} {
		for _, long := range [][]string{{"MESSAGE"}, copiedFields()} {
			entry := `{"__CURSOR":"c"`
			for _, key := range long {
				if !strings.HasPrefix(key, "_") {
					entry += fmt.Sprintf(",%q:%s", key, value)
				}
			}
			var got struct{ Message string }
			short := []byte(shortened([]byte(entry + "}")))
			_ = json.Unmarshal(short, &got)
			if len(short) > monitorcalls.EntryBytesMax || cursorOf(short) != "c" || !strings.HasSuffix(got.Message, cutMark) {
				t.Errorf("%.20s in %d fields: %d bytes: %.200s", value, len(long), len(short), short)
			}
		}
	}
}
