package implicit

import (
	"cmp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/run"
)

func TestNamesStayAsTheyAreStored(t *testing.T) {
	for got, want := range map[string]string{
		Name("db.service", "/var/lib/data"):   "image-volume.db..var.lib.data",
		Name("my_web@1.service", "/a/.cache"): "image-volume.my_5fweb.1..a._2ecache",
		OfReplica("web0@", "%i", "/0"):        "image-volume.web0.%i..0",
		Series(2).Name("db.service", "/a"):    "image-volume.db__2..a",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzNameLeadsBackToItsUnit(f *testing.F) {
	for _, stem := range []string{"db", "a@b", "a.b", "a@@b", "a@", `a\x2db`, "a_z", strings.Repeat("a@", 120)} {
		f.Add(stem, "/"+stem, uint32(0))
		f.Add(stem+"__1", "/"+stem, uint32(12))
	}
	f.Fuzz(func(t *testing.T, stem, path string, series uint32) {
		want := cmp.Or(stem, "a") + ".service" // no unit has an empty name
		name := Series(series).Name(want, path)
		if !IsOf(name, want) || IsOf(name, "x"+want) || SeriesOf(name) != Series(series) {
			t.Errorf("%q is not of %q in the series %d alone", name, want, series)
		}
		if got := Path(name); got != "" && got != "/"+strings.TrimPrefix(path, "/") {
			t.Errorf("%q is for %q, not for %q", name, path, got)
		}
		if strings.Contains(Series(series).prefix(want), "_z") {
			want = ""
		}
		if !run.IsName(name+strings.Repeat("x", 16)) || Unit(name) != want {
			t.Errorf("%q of %q is %q, whose unit is %q", path, stem, name, Unit(name))
		}
	})
}
