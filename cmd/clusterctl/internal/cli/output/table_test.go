package output

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestPrintPath(t *testing.T) {
	list := []api.Unit{{Name: "a.service", States: []api.UnitState{{Hostname: "m1"}, {Hostname: "m2"}}}, {Name: "b.service", Set: "shop"}}
	for expression, want := range map[string]string{
		"{[*].name}": "a.service b.service\n", "{.items[*].name}": "a.service b.service\n", "{[0].states[*].hostname}": "m1 m2\n",
		"{[-1].name}{\"\\t\"}{[-1].set}!": "b.service\tshop!\n", "{[*].set}": "shop\n", "{[7].name}": "\n", "{[0].known}": "false\n",
		"{[0]": "", "{name}": "", "{[x].name}": "",
	} {
		var out strings.Builder
		err := printPath(&out, expression, list)
		if out.String() != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v; want %q", expression, out.String(), err, want)
		}
	}
}

// TestTablesFitATerminal: sentences are cut, names aren't.
func TestTablesFitATerminal(t *testing.T) {
	widths := []int{30, 8, 200, 60}
	narrow(widths, []string{"unit", "active", "sub", "health"}, 80)
	if sum := widths[0] + widths[1] + widths[2] + widths[3] + 3*Gap; sum != 80 || widths[0] != 30 || widths[1] != 8 {
		t.Errorf("%v are %d wide", widths, sum)
	}
	if got := CutTo("größer als gedacht", 8); got != "größer …" {
		t.Errorf("cut to %q", got)
	}
}

func TestRowsWrapWithinTheirColumn(t *testing.T) {
	for _, tt := range []struct{ name, cell, want string }{
		{"sub", "running", "a  running       b"},
		{"sub", "dead (finished)", "a  dead          b\n   (finished)"},
		{"sub", "failed (exit-code, status 3)", "a  failed        b\n   (exit-code,\n   status 3)"},
		{"units", "a.service,b.service,c.service,d.service", "a  a.service,    b\n   b.service,\n   c.service,d…"},
		{"units", "a-very-long-name.service", "a  a-very-long-  b\n   name.service"},
		{"desc", "a description is cut", "a  a descripti…  b"},
	} {
		got := strings.Join(rowLines([]string{"a", tt.cell, "b"}, []string{"unit", tt.name, "hash"}, []int{1, 12, 1}), "\n")
		if got != tt.want {
			t.Errorf("got\n%s\nwant\n%s", got, tt.want)
		}
	}
}
