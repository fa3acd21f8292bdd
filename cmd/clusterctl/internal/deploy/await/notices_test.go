package await

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

func TestNoticesHaveOnlyNews(t *testing.T) {
	lasting := func(states string, seconds int) string { return strings.Repeat(states+"|", seconds) }
	var download string
	for i := range 40 {
		download += fmt.Sprintf("a=%dkB of 2 GiB|", 100*i)
	}
	for _, row := range []struct{ name, seconds, want string }{
		{"nothing changes", lasting("a=starting", 100), "a (starting)|"},
		{"only the subject that has changed", "a=up,b=down|" + lasting("a=up,b=up", 5), "a (up), b (down)|b (up)|"},
		{"a subject that is done is no news", "a=up,b=down|" + lasting("b=down", 5), "a (up), b (down)|"},
		{"states that pass", "a=old|a=stopping|a=starting|" + lasting("a=new", 5), "a (old)|a (new)|"},
		{"a state that returns", strings.Repeat(lasting("a=up", 20)+lasting("a=down", 20), 3), "a (up)|a (down)|"},
		{"another machine", "a=on m1|" + lasting("a=on m2", 5), "a (on m1)|a (on m2)|"},
		{"figures", download, "a (0kB of 2 GiB)|a (3000kB of 2 GiB)|"},
		{"one that was left out", "a=x,b=x,c=x,d=x|" + lasting("d=x", 5), "a (x), b (x), c (x), and 1 more|d (x)|"},
	} {
		var log strings.Builder
		notices := NewNotices(&cli.Program{Stderr: &log, Getenv: func(string) string { return "" }})
		now := time.Unix(0, 0)
		for second := range strings.SplitSeq(strings.TrimSuffix(row.seconds, "|"), "|") {
			var all []Awaited
			for one := range strings.SplitSeq(second, ",") {
				subject, state, _ := strings.Cut(one, "=")
				all = append(all, Awaited{Subject: subject, State: state})
			}
			notices.Print(now, all...)
			now = now.Add(time.Second)
		}
		if got := strings.NewReplacer("waiting for ", "", "\n", "|").Replace(log.String()); got != row.want {
			t.Errorf("%s:\n got %s\nwant %s", row.name, got, row.want)
		}
	}
}
