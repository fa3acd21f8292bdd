package nextstep

import (
	"fmt"
	"testing"
)

func TestCommandsOfAProblem(t *testing.T) {
	const status = `● cluster: 3 problems need attention
   Machines: 1 dead

m1 dead
  next: bring it back, or: clusterctl machine remove m1
  db pending

volume a is apart
  next: clusterctl stop a b && clusterctl start a b; see clusterctl shell m1 ls 'a *', or wait

the registry is slow
  next: clusterctl doctor shows why

12:00 web failed
`
	for words, want := range map[string]string{
		"dead":       `true [["machine" "remove" "m1"]]`,
		"db pending": `true [["machine" "remove" "m1"]]`,
		"is apart":   `true [["stop" "a" "b"] ["start" "a" "b"] ["shell" "m1" "ls" "a *"]]`,
		"is slow":    `true [["doctor" "shows" "why"]]`,
		"web failed": `false []`,
	} {
		next, found := Of(status, words)
		if got := fmt.Sprintf("%t %q", found, Commands(next)); got != want {
			t.Errorf("%s: got %s, want %s", words, got, want)
		}
	}
}

func TestOnlyWholeCommandsAreOffered(t *testing.T) {
	for text, want := range map[string]bool{"clusterctl start a": true, "clusterctl start": false, "clusterctl start a b": false, "wait": false} {
		if got := Offers("wait, or clusterctl stop a; then clusterctl start a", text); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}
