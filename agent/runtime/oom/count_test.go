package oom

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestCount(t *testing.T) {
	for _, tt := range []struct{ name, steps, want string }{
		{"a worker is killed", "running:1 running:1 running:2", "2 false"},
		{"the main process is killed unseen", "killed:1 ended", "1 true"},
		{"a kill that was seen counts once", "running:1 killed:1 ended running:0", "1 true"},
		{"runs add up", "killed:1 ended running:1 killed:2 ended running:1", "4 true"},
		{"a later SIGKILL has another cause", "running:1 hour killed:1 ended", "1 false"},
		{"the next run ends otherwise", "killed:1 ended exited:0 ended", "1 false"},
		{"a service without notes", "running:2 ended running:1", "3 false"},
		{"its end was missed", "running:2 running:1", "3 false"},
		{"another agent takes over", "killed:2 ended restart running:1", "3 true"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			const unit = "web.service"
			notes, now := Notes(filepath.Join(t.TempDir(), "oom")), time.Unix(1e9, 0)
			var c Count
			for step := range strings.FieldsSeq(tt.steps) {
				verb, number, _ := strings.Cut(step+":0", ":")
				kills := uint32(number[0] - '0')
				if verb == "killed" || verb == "exited" {
					if err := notes.Add(unit, Note{kills, verb == "killed"}); err != nil {
						t.Fatal(err)
					}
				}
				c.Noted(notes.Read(unit), now)
				switch verb {
				case "running":
					c.Running(kills, now)
				case "ended":
					c.Ended()
				case "hour":
					now = now.Add(time.Hour)
				case "restart":
					c = Count{}
				}
			}
			if got := fmt.Sprint(c.Kills(), c.EndedRun); got != tt.want {
				t.Errorf("kills and cause are %s, want %s", got, tt.want)
			}
		})
	}
}
