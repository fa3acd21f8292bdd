package customers

import (
	"strings"
	"testing"
	"time"
)

func TestRestoreExcusesOnlyWhatItHadToUndo(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	var orders []Order
	for i, id := range strings.Fields("old undone stopping first second late") {
		orders = append(orders, Order{ID: id, Sent: at(10 * i), Answered: at(10*i + 1)})
	}
	for _, tt := range []struct {
		succeeded    bool
		stored, want string
	}{
		{true, "old first second late", ""},
		{true, "first second late", "old"},
		{true, "old first late", "second"},
		{true, "old", "late"},
		{true, "old undone stopping first second late", "an error"},
		{false, "old first second late", "undone stopping"},
	} {
		r := Restore{SnapshotAsked: at(4), SnapshotTaken: at(5), Asked: at(15), Ended: at(45), Succeeded: tt.succeeded}
		stored := strings.Fields(tt.stored)
		remaining, err := r.Remaining(orders, stored)
		var got []string
		for _, o := range Lost(remaining, stored) {
			got = append(got, o.ID)
		}
		if err != nil {
			got = append(got, "an error")
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("with %s: got %q, want %q", tt.stored, got, tt.want)
		}
	}
}
