package census

import (
	"fmt"
	"testing"
)

func TestCompare(t *testing.T) {
	reasons := []Reason{{Kinds: "file /log/|key tokens", GrowthMax: 2, Why: "bounded"}}
	count := func(names ...string) Census {
		c := Census{}
		for _, name := range names {
			c.add("file", name, 1)
		}
		return c
	}
	for _, row := range []struct {
		name          string
		before, after Census
		want          string
	}{
		{"numbers and hashes are one kind", count("/pr-1/9fe3"), count("/pr-26/ab01"), "[] []"},
		{"a leak", count("/pr-1.stamp"), count("/pr-1.stamp", "/pr-2.stamp"), "[] [file /pr-*.stamp: 1, then 2]"},
		{"a new kind and a lost one", count("/a"), count("/b"), "[] [file /a: 1, then 0 file /b: 0, then 1]"},
		{"within a reason", count(), count("/log/1", "/log/2"), "[file /log/*: 0, then 2: bounded] []"},
		{"beyond a reason", count(), count("/log/1", "/log/2", "/log/3"), "[] [file /log/*: 0, then 3]"},
		{"a reason names a beginning", count(), count("/key tokens"), "[] [file /key tokens: 0, then 1]"},
	} {
		if got := fmt.Sprint(Compare(row.before, row.after, reasons)); got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}
