package routed

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
)

func TestAProgramWithDataHasTenMinutesToListen(t *testing.T) {
	const image = "[Container]\nImage=web\nNetwork=host\n"
	const routed = route + "RoutePort=80\n"
	for name, c := range map[string]struct {
		lines, listens string
		starting       bool
	}{
		"a volume":             {lines: "Volume=rows:/data\n"},
		"its image's volume":   {},
		"a .volume file":       {lines: "Volume=rows.volume:/data\n"},
		"a directory":          {lines: "Volume=/srv/rows:/data\n" + ofCompose},
		"at loopback at first": {lines: "Volume=rows:/data\n", listens: "7 127.0.0.1:80"},
		"not active yet":       {lines: "Volume=rows:/data\nHealthCmd=true\nNotify=healthy\n", starting: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				in := &Container{PID: 7, HasImageData: c.lines == ""}
				m := newMachine(t, image+c.lines+routed, in, c.listens, Controls{})
				m.starting = c.starting
				run := hook.Run{Started: m.started, Starting: c.starting}
				m.Expose(web, run)
				m.reported(10*time.Minute - time.Second)
				if r, _ := m.Expose(web, run); !r.Backend.InGrace || r.Backend.Problem != "" {
					t.Errorf("within ten minutes: %v", r.Backend)
				}
				m.reported(time.Second + lookMax)
				r, _ := m.Expose(web, run)
				if r.Backend.InGrace || !c.starting && !strings.Contains(r.Backend.Problem, " with a longer start") {
					t.Errorf("after ten minutes: %v", r.Backend)
				}
			})
		})
	}
}
