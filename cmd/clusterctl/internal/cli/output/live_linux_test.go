package output

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output/screentest"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

func TestLiveLinesLeaveNothingBehind(t *testing.T) {
	long := strings.Repeat("x", 100)
	for name, tt := range map[string]struct {
		width, height, resized int
		line                   string
		count                  int
	}{
		"more lines than rows": {80, 5, 80, "web", 50},
		"one row":              {80, 1, 80, "web", 3},
		"three rows":           {80, 3, 80, "web", 3},
		"narrow":               {10, 24, 10, long, 3},
		"one column":           {1, 24, 1, long, 3},
		"made narrower":        {80, 24, 30, long, 3},
		"made wider":           {30, 24, 80, long, 3},
		"wide characters":      {40, 5, 40, strings.Repeat("漢", 50), 3},
		"control characters":   {40, 5, 40, "a\x1b[2J\r\n\t\u009b" + strings.Repeat("\xff", 20), 3},
	} {
		t.Run(name, func(t *testing.T) {
			screen := screentest.New(t, tt.width, tt.height)
			out := escape.To(screen.File)
			live := NewLive(out, false)
			fmt.Fprintln(out, "a")
			for i := range 3 {
				live.Show(slices.Repeat([]string{fmt.Sprint(i, tt.line)}, tt.count)...)
				screen.Resize(tt.resized)
			}
			live.Clear()
			fmt.Fprintln(out, "z")
			screen.Want("a", "z")
		})
	}
}

func TestLiveLinesKeepOtherOutput(t *testing.T) {
	screen := screentest.New(t, 40, 6)
	out := escape.To(screen.File)
	live := NewLive(out, false)
	live.Show("web is starting", "db is starting")
	fmt.Fprintln(out, "warning\nof ours")
	live.Show("web is starting", "db is starting")
	fmt.Fprint(screen.File, "ssh's password: ")
	live.Show("web runs")
	screen.Want("warning", "of ours", "ssh's password: ", "web runs")
	fmt.Fprintln(screen.File) // the user presses Enter
	live.Show("1", "2", "3", "4", "5")
	screen.Want("warning", "of ours", "ssh's password: ", "", "1", "2", "3", "and 2 more")
	live.Show()
	screen.Want("warning", "of ours", "ssh's password: ")
}
