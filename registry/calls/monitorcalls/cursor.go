package monitorcalls

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// GapField marks an entry that is no event. Its value says which events its machine has deleted early.
const GapField = "CLUSTERD_GAP"

// ParseTime reads a time as clusterctl sends it, @SECONDS. An empty text is the zero time.
func ParseTime(text string) (_ time.Time, ok bool) {
	seconds, err := strconv.ParseFloat(strings.TrimPrefix(text, "@"), 64)
	if err != nil {
		return time.Time{}, text == ""
	}
	return time.UnixMicro(int64(math.Round(seconds * 1e6))), true
}

// TimeOfCursor is when the entry of a journal's cursor was written.
func TimeOfCursor(cursor string) time.Time {
	for part := range strings.SplitSeq(cursor, ";") {
		if hex, ok := strings.CutPrefix(part, "t="); ok {
			us, _ := strconv.ParseInt(hex, 16, 64)
			return time.UnixMicro(us)
		}
	}
	return time.Time{}
}

// CursorAt is a cursor that has only a time. journalctl accepts it too.
func CursorAt(t time.Time) string { return "t=" + strconv.FormatInt(t.UnixMicro(), 16) }
