package journalcmd

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

// TestATerminalObeysNoEntry: programs choose what they say, and what they are called.
func TestATerminalObeysNoEntry(t *testing.T) {
	e, err := api.ParseJournalEntry([]byte(`{"__REALTIME_TIMESTAMP":"1","_HOSTNAME":"m1","SYSLOG_IDENTIFIER":"we\u001b]0;b","MESSAGE":"a\u001b[2J\nb"}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"short", "with-unit", "verbose"} {
		form, err := newEntryForm(name, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(form.text(e)); !strings.Contains(got, "\x1b") {
			t.Errorf("%s changes what programs read: %q", name, got)
		}
		form.terminal = true
		if got := string(form.text(e)); strings.Contains(got, "\x1b") || !strings.Contains(got, "we ]0;b") {
			t.Errorf("%s on a terminal: %q", name, got)
		}
	}
}

func TestTimesOfEntries(t *testing.T) {
	e, err := api.ParseJournalEntry([]byte(`{"__REALTIME_TIMESTAMP":"1766188800000007","__MONOTONIC_TIMESTAMP":"42000007","_HOSTNAME":"m1","_COMM":"web","MESSAGE":"a"}`))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"short-monotonic": "[   42.000007] m1 web: a\n", "short-unix": "1766188800.000007 m1 web: a\n"} {
		form, err := newEntryForm(name, false)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(form.text(e)); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// short-delta tells how long after the one before each entry came, as far as one clock knows.
func TestTimesBetweenEntries(t *testing.T) {
	form, err := newEntryForm("short-delta", false)
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, entry := range []struct{ at, boot, machine string }{
		{"1766188800000007", "42000007", "1"}, {"1766188801500007", "43500007", "1"}, {"1766188801600007", "7000000", "2"},
	} {
		e, err := api.ParseJournalEntry([]byte(`{"__REALTIME_TIMESTAMP":"` + entry.at + `","__MONOTONIC_TIMESTAMP":"` + entry.boot + `","_MACHINE_ID":"` + entry.machine + `","_HOSTNAME":"m","_COMM":"web","MESSAGE":"a"}`))
		if err != nil {
			t.Fatal(err)
		}
		got += string(form.text(e))
	}
	if want := "[   42.000007                ] m web: a\n[   43.500007 <    1.500000 >] m web: a\n[    7.000000 <    0.100000*>] m web: a\n"; got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}
