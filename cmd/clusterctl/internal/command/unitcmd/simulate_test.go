package unitcmd

import (
	"strings"
	"testing"
)

func TestRepeated(t *testing.T) {
	lists := []string{"--lose", "--add"}
	for give, want := range map[string]string{
		"--add a b c --lose m2 -o json":      "--add a --add b --add c --lose m2 -o json",
		"--add=a b --lose m1 m2":             "--add=a --add b --lose m1 --lose m2",
		"--endpoint x stray":                 "--endpoint x stray",
		"--lose":                             "--lose",
		"--lose m1 --output json stray -o x": "--lose m1 --output json stray -o x",
	} {
		if got := strings.Join(repeated(lists, strings.Fields(give)), " "); got != want {
			t.Errorf("%s: got %s, want %s", give, got, want)
		}
	}
}

func TestBraces(t *testing.T) {
	for give, want := range map[string]string{
		"web.service":          "web.service",
		"web@{1..3}.service":   "web@1.service web@2.service web@3.service",
		"{a,b}@{9..10}":        "a@9 a@10 b@9 b@10",
		"a{b":                  "a{b",
		"m{1}":                 "m{1}: braces need a range or a list; write them as {1..50} or {a,b}",
		"m{3..1}":              "m{3..1}: a range goes from a number to a higher one, with at most 100000 values",
		"m{1..99999999}":       "m{1..99999999}: a range goes from a number to a higher one, with at most 100000 values",
		"m{1..1000}{1..1000}x": "m{1..1000}{1..1000}x: that is more than 100000 words",
	} {
		words, err := braces(give)
		got := strings.Join(words, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", give, got, want)
		}
	}
}
