package web

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestPeriodIsReadInTheBrowsersZone(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	at := func(month time.Month, hour int) string {
		return fmt.Sprintf("@%d.000000", time.Date(2026, month, 24, hour, 0, 0, 0, time.UTC).Unix())
	}
	for _, c := range []struct{ name, query, zone, since, until, refusal string }{
		{name: "no period"},
		{name: "blanks", query: "from=+&to=+"},
		{name: "a span", query: "from=-1h", zone: "Europe/Berlin 60", since: at(12, 11)},
		{name: "times of day", query: "from=03:00&to=04:00", zone: "Europe/Berlin 60", since: at(12, 2), until: at(12, 3)},
		{name: "summer time", query: "to=2026-07-24+03:00", zone: "Europe/Berlin 60", until: at(7, 1)},
		{name: "a zone that the server lacks", query: "from=03:00", zone: "Nowhere/City -300", since: at(12, 8)},
		{name: "a path for a zone", query: "from=03:00", zone: "../../etc/passwd", since: at(12, 3)},
		{name: "no time", query: "from=soon", refusal: `"soon" is not a time`},
		{name: "last night", query: "from=23:00", since: at(12, -1)},
		{name: "until last night", query: "to=23:00", until: at(12, -1)},
		{name: "over midnight", query: "from=23:00&to=01:00", zone: "Europe/Berlin 60", since: at(12, -2), until: at(12, 0)},
		{name: "into the future", query: "from=11:00&to=13:00", since: at(12, 11), until: at(12, 13)},
		{name: "a date at the start", query: "from=2026-07-24+23:00&to=01:00", since: at(7, 23), until: at(7, 25)},
		{name: "a date at the end", query: "from=23:00&to=2026-07-24+01:00", since: at(7, -1), until: at(7, 1)},
		{name: "as shown", query: "from=24+Sept,+03:00:00&to=24+Dec,+04:00", since: at(9, 3), until: at(12, 4)},
		{name: "backwards", query: "from=-1h&to=-2h", refusal: "ends before it begins"},
	} {
		r := httptest.NewRequest("GET", "/events?"+c.query, nil)
		r.Header.Set("Time-Zone", c.zone)
		ask, err := filterOf(r).request(now.In(zoneOf(r)))
		switch {
		case c.refusal != "":
			if !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%s: the error is %v, want %s", c.name, err, c.refusal)
			}
		case err != nil, ask.Since != c.since, ask.Until != c.until, ask.Follow != (c.until == ""):
			t.Errorf("%s: got %+v, %v; want %q to %q", c.name, ask, err, c.since, c.until)
		}
	}
}
