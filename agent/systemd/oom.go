package systemd

import (
	"context"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/agent/runtime/oom"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// oomInterval is how often the machine's count of OOM kills is read. systemd sends no signal
// for a kill that the unit survives, and cgroup v1 has no event that we could subscribe to.
const oomInterval = time.Second

// watchKills reports OOM kills in running units until ctx ends. Their cgroups are read
// only when the machine's count has changed.
func (d *Driver) watchKills(ctx context.Context) {
	for seen := uint64(0); backoff.SleepToNext(ctx, oomInterval); {
		text, _ := os.ReadFile("/proc/vmstat")
		if kills, _ := tools.Counter(string(text), "oom_kill"); kills != seen {
			seen = kills
			d.countAllKills()
		}
	}
}

func (d *Driver) countAllKills() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for u, t := range d.tracked {
		before := t.kills
		if t.countKills(u); t.kills != before {
			d.markChanged(u)
		}
	}
}

// countKills brings a unit's OOM kills up to date. The lock is held.
func (t *tracked) countKills(u unit.Name) {
	if u.Type() != "service" {
		return
	}
	s, now := t.status, time.Now()
	t.kills.Noted(oom.SystemNotes.Read(string(u)), now)
	switch {
	case s.MainPID != 0:
		if kills, ok := cgroup.OOMKills(strconv.FormatUint(uint64(s.MainPID), 10), string(u)); ok {
			t.kills.Running(kills, now)
		}
	case s.Active == "inactive", s.Active == "failed", strings.HasPrefix(s.Sub, "auto-restart"):
		t.kills.Ended()
	}
}

// forgetKills begins a unit's count again, when its file is written or removed.
func (d *Driver) forgetKills(u unit.Name) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := oom.SystemNotes.Forget(string(u)); err != nil {
		d.log.Warn("earlier OOM kills are still counted", "unit", u, "error", err)
	}
	if t := d.tracked[u]; t != nil && t.kills != (oom.Count{}) {
		t.kills = oom.Count{}
		d.markChanged(u)
	}
}

// reported is the unit's status with its OOM kills.
func (t *tracked) reported(u unit.Name) agent.Status {
	const oomKill = "oom-kill"
	s := withPause(continuity.System, u, t.status)
	s.OOMKills, s.LastOOM, s.OutOfMemory = t.kills.Kills(), t.kills.Last, t.kills.EndedRun || s.Result == oomKill
	s.OutputBlocked = t.isBlocked
	// With OOMPolicy=continue systemd only names the signal. Programs that read the result
	// know oom-kill, which it gives otherwise on cgroup v2.
	if t.kills.EndedRun && (s.Result == "signal" || s.Result == "exit-code") && onlyCgroupV2() {
		s.Result = oomKill
	}
	return s
}

func onlyCgroupV2() bool {
	_, err := os.Stat(tools.CgroupRoot + "/cgroup.controllers")
	return err == nil
}
