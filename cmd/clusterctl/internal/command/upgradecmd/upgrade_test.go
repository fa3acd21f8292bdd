package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
)

const everything = "backup m2 m3 m1 m4"

var (
	failedUnit = api.UnitState{Active: "failed"}
	behind     = attention.Problem{About: "volume data", What: "has a standby that is behind", Subject: "copies data"}
)

// scenario is an upgrade of four machines, of which three are control machines.
type scenario struct {
	name  string
	given func(*model)
	done  string
	exit  int
	says  string // exactly once; empty: there is no warning
}

func play(t *testing.T, scenarios []scenario) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newModel(4, 3)
				s.given(c)
				err := c.upgradeAll(t.Context())
				done, said := strings.Join(c.done, " "), fmt.Sprint(c.out.String(), err)
				if done != s.done || api.ExitCode(err) != s.exit || c.overlaps > 0 {
					t.Errorf("did %q with exit code %d and %d overlaps, want %q and %d:\n%s", done, api.ExitCode(err), c.overlaps, s.done, s.exit, said)
				}
				saysIt := strings.Count(said, s.says) == 1
				if s.says == "" {
					saysIt = !strings.Contains(said, "warning")
				}
				if !saysIt {
					t.Errorf("want %q in:\n%s", s.says, said)
				}
			})
		})
	}
}

func TestUpgradeDoesNotBegin(t *testing.T) {
	play(t, []scenario{{
		name:  "in a dry run",
		given: func(c *model) { c.options.dryRun = true },
		says:  "upgrade  m4 (root@m4) from 0.5.0 to 0.6.0",
	}, {
		name:  "without a backup",
		given: func(c *model) { c.backupErr = api.Refused("it requires role admin") },
		done:  "backup", exit: 5, says: "nothing is changed: back up the cluster",
	}, {
		name:  "with a failed unit",
		given: func(c *model) { c.hasUnit("web", failedUnit) },
		exit:  1, says: "--ignore-problems:\nweb failed on m2; next: clusterctl journal web",
	}, {
		name:  "with a machine that is away",
		given: func(c *model) { c.m(4).m.State = api.StateAway },
		exit:  1, says: "m4 away",
	}, {
		name:  "with a failed service",
		given: func(c *model) { c.m(4).m.services.failed = []string{"clusterd-names.service"} },
		exit:  1, says: "clusterd-names.service fails on m4",
	}, {
		name:  "with problems that can't be listed",
		given: func(c *model) { c.problems = []attention.Problem{{About: "routes", Unknown: true}} },
		exit:  1, says: "routes",
	}, {
		name: "during a release",
		given: func(c *model) {
			c.sets = []api.Set{{Name: "shop", Releases: []api.Release{{State: api.ReleaseInProgress}}}}
		},
		exit: 1, says: "application shop has a release in progress",
	}, {
		name:  "during a reboot",
		given: func(c *model) { c.m(4).m.Reboot = &api.Reboot{Phase: api.RebootLeaving} },
		exit:  1, says: "m4 has a reboot under way",
	}, {
		name: "without the registry",
		given: func(c *model) {
			c.m(1).installed, c.m(1).restart, c.options.ignoreProblems = time.Now(), time.Hour, true
		},
		exit: 7, says: "nothing is changed",
	}, {
		name: "at the cost of the majority, whatever is ignored",
		given: func(c *model) {
			m := &c.m(3).m
			m.State, m.Software, m.unreached = api.StateDead, newVersion, sshhost.ErrDisconnected
			c.options.ignoreProblems = true
		},
		exit: 1, says: "without m3, the restart of m2 would cost",
	}})
}

func TestUpgradeGoesOn(t *testing.T) {
	play(t, []scenario{{
		name:  "with a unit that is starting",
		given: func(c *model) { c.hasUnit("job", api.UnitState{Active: "activating"}) },
		done:  everything,
	}, {
		name: "with an update that was rolled back",
		given: func(c *model) {
			c.units = []api.Unit{{Name: "web.service", Rollout: &api.Rollout{Failed: "exit status 1"}}}
		},
		done: everything, says: "was rolled back",
	}, {
		name:  "with an old warning",
		given: func(c *model) { c.m(2).m.DiskPercent = 80 },
		done:  everything, says: "warning: m2 disk 80% full",
	}, {
		name: "with a warning that the rest of the upgrade ends",
		given: func(c *model) {
			c.m(2).afterInstall = func() { c.m(1).m.Gaps = []api.ProtectionGap{{What: "is too old"}} }
		},
		done: everything, says: "warning: m1 is too old",
	}, {
		name: "once a standby has caught up",
		given: func(c *model) {
			c.m(2).afterInstall = func() { c.problems, c.until = []attention.Problem{behind}, time.Now().Add(25*time.Second) }
		},
		done: everything,
	}, {
		name:  "with a warning of the package",
		given: func(c *model) { c.m(3).notes = []string{"a chain is opened"} },
		done:  everything, says: "warning: m3: a chain is opened",
	}, {
		name: "with an ignored problem",
		given: func(c *model) {
			c.hasUnit("web", failedUnit)
			c.options.ignoreProblems = true
		},
		done: everything, says: "warning: web failed",
	}, {
		name: "if the package repairs a control machine",
		given: func(c *model) {
			c.m(3).m.MemberFault, c.options.ignoreProblems = "it crashes", true
			c.m(3).afterInstall = func() { c.m(3).m.MemberFault = "" }
		},
		done: "backup m3 m2 m1 m4", says: "warning: m3 etcd",
	}})
}

// afterM3 is a fault that begins with the second installation.
func afterM3(fault func(*model, *modelHost)) func(*model) {
	return func(c *model) { c.m(3).afterInstall = func() { fault(c, c.m(3)) } }
}

func TestUpgradeStops(t *testing.T) {
	var scenarios []scenario
	for says, given := range map[string]func(*model){
		"Upgraded: m2. Not begun: m1, m4.": func(c *model) { c.m(3).installErr = errors.New("dpkg fails") },
		"m3 away":                          afterM3(func(_ *model, h *modelHost) { h.m.State = api.StateAway }),
		"read its cluster store":           func(c *model) { c.m(3).catchUp = time.Hour },
		"its clusterd keeps restarting":    afterM3(func(_ *model, h *modelHost) { h.crashes = true }),
		"its clusterd is failed":           afterM3(func(_ *model, h *modelHost) { h.m.services.state = "failed" }),
		"proxy still runs the old program": afterM3(func(_ *model, h *modelHost) { h.m.services.outdated = []string{"proxy"} }),
		"proxy fails on m3":                afterM3(func(_ *model, h *modelHost) { h.m.services.failed = []string{"proxy"} }),
		"sees it with 0.5.0, not 0.6.0":    afterM3(func(_ *model, h *modelHost) { h.m.Software = oldVersion }),
		"no ssh connection":                afterM3(func(_ *model, h *modelHost) { h.sshErr = sshhost.ErrDisconnected }),
		"no longer in the cluster":         afterM3(func(c *model, _ *modelHost) { c.hosts = c.hosts[:2] }),
		"has no leader":                    afterM3(func(c *model, _ *modelHost) { c.m(1).m.Leader = false }),
		"m4 dead":                          afterM3(func(c *model, _ *modelHost) { c.m(4).m.State = api.StateDead }),
		"web keeps restarting":             afterM3(func(c *model, _ *modelHost) { c.hasUnit("web", api.UnitState{Sub: "auto-restart"}) }),
		"db failed": func(c *model) {
			c.hasUnit("web", failedUnit)
			c.options.ignoreProblems = true
			c.m(3).afterInstall = func() { c.hasUnit("db", failedUnit) }
		},
	} {
		scenarios = append(scenarios, scenario{name: says, given: given, done: "backup m2 m3", exit: 1, says: says})
	}
	play(t, append(scenarios, scenario{
		name:  "a full disk",
		given: func(c *model) { c.m(3).uploadErr = errors.New("no space left") },
		done:  "backup m2", exit: 1, says: "stopped at m3: it is unchanged: copy the package: no space left",
	}, scenario{
		name: "a machine with an ignored problem gets another",
		given: func(c *model) {
			c.m(4).m.State, c.options.ignoreProblems = api.StateAway, true
			c.m(4).afterInstall = func() { c.m(4).m.State = api.StateDead }
		},
		done: everything, exit: 1, says: "stopped at m4",
	}))
}

// However often it is interrupted, each machine is upgraded once, and never two at a time.
func TestInterruptedUpgradesGoOn(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			upTo := func(seconds int) time.Duration { return time.Duration(1+random.IntN(seconds*1000)) * time.Millisecond }
			size := [][2]int{{1, 1}, {2, 1}, {3, 3}, {6, 5}, {3, 0}}[seed%5]
			c := newModel(size[0], size[1])
			for _, h := range c.hosts {
				h.restart, h.catchUp = upTo(6), upTo(6)
			}
			for range 4 {
				ctx, interrupt := context.WithCancel(t.Context())
				time.AfterFunc(upTo(12), interrupt)
				if err := c.upgradeAll(ctx); err != nil && (api.ExitCode(err) != api.ExitCanceled || strings.Contains(err.Error(), "context canceled")) {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
			err := c.upgradeAll(t.Context())
			installed := slices.DeleteFunc(c.done, func(step string) bool { return step == "backup" })
			if err != nil || len(installed) != size[0] || c.overlaps > 0 {
				t.Fatalf("seed %d: %v; installed on %v with %d overlaps:\n%s", seed, err, installed, c.overlaps, &c.out)
			}
			c.done = nil
			if err := c.upgradeAll(t.Context()); err != nil || len(c.done) > 0 {
				t.Fatalf("seed %d: a further run does %v: %v", seed, c.done, err)
			}
		})
	}
}
