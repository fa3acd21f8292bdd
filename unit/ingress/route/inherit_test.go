package route

import (
	"slices"
	"strings"
	"testing"
)

// Each row has the options in force for its last line.
func TestInheritance(t *testing.T) {
	const always = "confirm=always"
	const withGet = "confirm=always confirm-get=yes"
	for lines, want := range map[string]string{
		"a.org confirm=always | a.org/x/y":                              always,
		"a.org/x confirm=always confirm-get=yes | a.org/x/y":            withGet,
		"a.org confirm=always confirm-get=yes | a.org/x confirm=always": always,
		"a.org confirm=always | a.org/x confirm=replicated":             "confirm=replicated",
		"a.org confirm=always | a.org/x confirm=no":                     "confirm=no",
		"a.org confirm=always | a.org/x confirm=no | a.org/x/y":         "",
		"a.org confirm=always | a.org/x confirm=replicated | a.org/x/y": always,
		"a.org confirm=always | a.org confirm=no | a.org/x":             always,
		"a.org confirm=always | a.org " + withGet + " | a.org/x":        withGet,
		"a.org confirm=always | a.org/x redirect=b.org":                 "",
		"a.org confirm=replicated | a.org/x":                            "",
		"a.org/x confirm=always | a.org/xy":                             "",
		"a.org/x confirm=always | a.org":                                "",
		"*.a.org confirm=always | *.a.org/x":                            always,
		"*.a.org confirm=always | b.a.org/x":                            "",
	} {
		var rules []Rule
		for line := range strings.SplitSeq(lines, "|") {
			parsed, err := ParseLine(strings.Fields(line))
			if err != nil {
				t.Fatal(err)
			}
			rules = append(rules, parsed...)
		}
		last := rules[len(rules)-1]
		for range 2 {
			if got := last.WithInherited(rules).confirmWords(); got != want {
				t.Errorf("%v: got %q, want %q", rules, got, want)
			}
			slices.Reverse(rules)
		}
	}
}
