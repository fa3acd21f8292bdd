package inspect

import (
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// spanUnit is one of systemctl's units of time.
type spanUnit struct {
	one, many string
	length    time.Duration
}

// Both lists have the largest unit first.
var (
	upToDays  = []spanUnit{{"d", "d", day}, {"h", "h", time.Hour}, {"min", "min", time.Minute}, {"s", "s", time.Second}}
	upToYears = append([]spanUnit{{"y", "y", 365 * day}, {" month", " months", 30 * day}, {"w", "w", 7 * day}},
		upToDays...)
)

// span writes the time until or since a moment in its two largest units, as systemctl does.
func span(d time.Duration, moment time.Time) string { return spanIn(upToYears, 2, d, moment) }

// ago is roughly how long ago something was. It is one word, so that scripts can split a table's row.
func ago(t time.Time) string { return spanIn(upToDays, 1, time.Since(t), t) }

// spanIn writes nothing for no moment.
func spanIn(units []spanUnit, unitsMax int, d time.Duration, moment time.Time) string {
	if moment.IsZero() {
		return ""
	}
	var parts []string
	for _, u := range units {
		switch n := int(d / u.length); {
		case n == 1:
			parts = append(parts, "1"+u.one)
		case n > 1:
			parts = append(parts, strconv.Itoa(n)+u.many)
		case len(parts) == 0:
			continue
		}
		d %= u.length
		unitsMax--
		if unitsMax == 0 {
			break
		}
	}
	if len(parts) == 0 {
		return "0s"
	}
	return strings.Join(parts, " ")
}
