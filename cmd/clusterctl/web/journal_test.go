package web

import (
	"encoding/json"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestJournalLineHasNoTerminalCodes(t *testing.T) {
	for message, want := range map[string]string{
		"\x1b[1;31mred\x1b[m":                              "red",
		"\x1b[38:5:1mred\x1b[0m":                           "red",
		"\x1b]8;;http://a.example\x1b\\link\x1b]8;;\x1b\\": "link",
		"\x1b]0;title\atext":                               "text",
		"\x1b(Bplain":                                      "plain",
		"\x1b]0;no end":                                    "0;no end",
		"10%\r20%\r\n":                                     "10% 20%",
	} {
		entry, err := json.Marshal(map[string]string{"MESSAGE": message})
		if got := lineOf(api.JournalEntry{JSON: entry}, false).Text; got != want || err != nil {
			t.Errorf("%q is shown as %q, want %q; %v", message, got, want, err)
		}
	}
}
