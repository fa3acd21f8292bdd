package doctor

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// Grade is how bad a finding is.
type Grade string

// The grades.
const (
	Good  Grade = "good"
	Doubt Grade = "doubt" // it works, but may not always
	Bad   Grade = "bad"
)

// Finding is one thing that was looked at.
type Finding struct {
	About string `json:"about"`
	Grade Grade  `json:"grade"`
	Is    string `json:"is"`
	Fix   string `json:"fix,omitempty"`
}

// Seen is what a machine says about itself.
type Seen struct {
	Time     time.Time `json:"time"` // its clock's
	Findings []Finding `json:"findings"`
}

// Look looks at this machine. The addresses are host:port of what it has to reach.
func Look(ctx context.Context, reach []string) Seen {
	looks := []func(context.Context) []Finding{
		systemd, layout, containers, paths, bridges, one(cgroups), one(clock), names, disks, certificates, daemon, services, overlays, proxy,
		func(ctx context.Context) []Finding { return ports(ctx, reach) },
	}
	found := make([][]Finding, len(looks))
	var looking sync.WaitGroup
	for i, look := range looks {
		looking.Go(func() { found[i] = look(ctx) })
	}
	looking.Wait()
	return Seen{Time: time.Now(), Findings: slices.Concat(found...)}
}

// one is a look that finds one thing and waits for nothing.
func one(look func() Finding) func(context.Context) []Finding {
	return func(context.Context) []Finding { return []Finding{look()} }
}

// Clocks compares what a machine's clock said with the local times before and after it was asked.
func Clocks(said, before, after time.Time) Finding {
	f := Finding{About: "clock beside this one", Grade: Good, Is: "the same"}
	off := max(before.Sub(said), said.Sub(after), 0)
	if off > time.Second {
		f.Is = fmt.Sprintf("%v apart", off.Round(time.Second/10))
		f.Grade, f.Fix = Doubt, "synchronize both clocks with time servers: timedatectl set-ntp true"
	}
	if off > 5*time.Minute { // certificates are good from a little before they are made
		f.Grade = Bad
	}
	return f
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
