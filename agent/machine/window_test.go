package machine

import (
	"fmt"
	"testing"
	"time"
)

func TestWindow(t *testing.T) {
	for _, test := range []struct{ window, at string }{ // all of a week in which it is open, by the hour
		{"Sat 02:00-05:00", "Sat 2 3 4"},
		{"Fri,Sat 23:00-01:00", "Fri 23 Sat 0 23 Sun 0"},
		{"Sunday 23:00-01:00", "Mon 0 Sun 23"},
		{"Mon..Wed 12:00-13:00", "Mon 12 Tue 12 Wed 12"},
	} {
		w, err := ParseWindow(test.window)
		must(t, err)
		open, day := "", ""
		for at := time.Date(2026, 12, 21, 0, 30, 0, 0, time.UTC); at.Day() < 28; at = at.Add(time.Hour) { // a Monday
			if !w.Open(at) {
				continue
			}
			if now := at.Format("Mon"); now != day {
				open, day = open+" "+now, now
			}
			open += fmt.Sprint(" ", at.Hour())
		}
		if open != " "+test.at {
			t.Errorf("%s: open at%s, want %s", test.window, open, test.at)
		}
	}
	for _, wrong := range []string{"Sat", "Sat 2-5", "02:00-02:00", "Sam 02:00-05:00", "Sat 02:00-25:00", "Sat 02:00", "Sat 02:00-03:00 UTC", " "} {
		if w, err := ParseWindow(wrong); err == nil {
			t.Errorf("%q is taken for the window %v", wrong, w)
		}
	}
	if always, err := ParseWindow(""); err != nil || !always.Open(time.Now()) {
		t.Errorf("without a window: %v", err)
	}
}
