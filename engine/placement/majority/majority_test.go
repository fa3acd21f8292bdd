package majority

import (
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	kinds := map[string]Member{
		"steady": {State: Steady, Serves: true}, "young": {State: Starting, Serves: true},
		"tried": {State: Changing, Serves: true}, "starting": {State: Starting}, "restarting": {State: Changing},
		"down": {State: Down}, "silent": {State: Unknown},
	}
	for _, tt := range []struct{ name, members, want string }{ // a star marks the members that would stop
		{"all are well", "*steady steady steady", "stops"},
		{"another has only just started", "*steady young steady", "waits"},
		{"one at a time, though five can spare two", "*steady tried steady steady steady", "waits"},
		{"another is down", "*steady down steady", "is held"},
		{"five can spare a second", "*steady down steady steady steady", "stops"},
		{"four can't", "*steady down steady steady", "is held"},
		{"nor can five spare two on one machine then", "*steady *steady down steady steady", "is held"},
		{"silent members may still form a majority with it", "*steady silent silent", "is held"},
		{"there is no majority to lose", "*steady down down", "stops"},
		{"the member that is down is repaired", "*down steady steady", "stops"},
		{"a broken store is repaired at once", "*down restarting restarting", "stops"},
		{"an untried version does not spread", "*starting tried steady", "waits"},
		{"two that start don't wait for each other", "*starting starting steady steady steady", "stops"},
		{"waiting would not help a pair", "*steady steady", "stops"},
		{"nor members on one machine", "*steady *steady *steady", "stops"},
	} {
		var members []Member
		for word := range strings.FieldsSeq(tt.members) {
			kind, stops := strings.CutPrefix(word, "*")
			m := kinds[kind]
			m.Stops = stops
			members = append(members, m)
		}
		got := "stops"
		if wait := Judge("kv", members); wait != nil && wait.Lasting {
			got = "is held"
		} else if wait != nil {
			got = "waits"
		}
		if got != tt.want {
			t.Errorf("%s (%s): it %s, want: it %s", tt.name, tt.members, got, tt.want)
		}
	}
}
