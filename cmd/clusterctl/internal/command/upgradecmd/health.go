package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// health is the cluster at one moment.
type health struct {
	machines []api.Machine
	problems []attention.Problem
	sets     []api.Set
}

// readHealth fails if the registry doesn't answer.
func readHealth(ctx context.Context, client *api.Client) (health, error) {
	problems, err := attention.Current(attention.Ask(ctx, client))
	if err != nil {
		return health{}, err
	}
	sets, err := api.SetsCall.Do(ctx, client, api.None{})
	if err != nil {
		return health{}, err
	}
	list, err := client.MachinesUncounted(ctx)
	return health{list.Machines, problems, sets.Sets}, err
}

// findings separates the problems that stop an upgrade from warnings. Warnings must not stop it:
// some are about mixed versions, and only the rest of the upgrade ends them.
func (h health) findings() (serious, warnings []attention.Problem) {
	for _, p := range h.problems {
		switch {
		case isUnknownToPrevious(p):
			warnings = append(warnings, p)
		case p.Absent, p.Bad, p.Unknown, p.IsAboutRun():
			serious = append(serious, p)
		case !p.Undecided:
			warnings = append(warnings, p)
		}
	}
	for _, set := range h.sets {
		if set.Latest().UnderWay() {
			serious = append(serious, attention.Problem{About: "application " + set.Name, What: "has a release in progress", Next: "wait for it", Subject: "release " + set.Name})
		}
	}
	for _, m := range h.machines {
		if m.Reboot != nil && m.Reboot.Failed == "" && m.Reboot.Phase != api.RebootWaiting {
			serious = append(serious, attention.Problem{About: output.MachineName(m), What: "has a reboot under way", Next: "wait for it", Subject: "reboot " + string(m.ID)})
		}
	}
	return serious, warnings
}

// failures are the problems of a machine's services, most of which the cluster doesn't see.
func (s services) failures(m machine) []attention.Problem {
	return output.Map(s.failed, func(unit string) attention.Problem {
		return attention.Problem{About: unit, What: "fails on " + m.name(), Next: "on " + m.name() + ": journalctl -u " + unit,
			Bad: true, Subject: "service " + string(m.ID) + " " + unit}
	})
}

// checkMember fails while a control machine's etcd is behind. The cluster calls it alive before that ends.
func (m machine) checkMember(ctx context.Context) error {
	if !m.Member || m.unreached != nil {
		return nil
	}
	if err := m.host.readRegistry(ctx); err != nil {
		return fmt.Errorf("read its cluster store: %w", err)
	}
	return nil
}

func describe(p attention.Problem) string {
	return strings.Map(phrase.Printable, fmt.Sprintf("%s %s; next: %s", p.About, p.What, p.Next))
}

func isUp(m api.Machine) bool { return m.State == api.StateAlive && m.MemberFault == "" }

// canSpare fails if control machines are down, and the rest is no majority without m.
func (h health) canSpare(m machine) error {
	var down []string
	members, isNeeded := 0, false
	for _, other := range h.machines {
		if !other.Member {
			continue
		}
		members++
		if !isUp(other) {
			down = append(down, output.MachineName(other))
		} else if other.ID == m.ID {
			isNeeded = true
		}
	}
	keepsMajority := members-len(down)-1 > members/2
	if !isNeeded || len(down) == 0 || keepsMajority {
		return nil
	}
	return fmt.Errorf("without %s, the restart of %s would cost the control machines their majority; bring that machine back, or remove it", strings.Join(down, ", "), m.name())
}

// hasBack fails unless the cluster sees a machine with a version.
func (h health) hasBack(m machine, version string) error {
	i := slices.IndexFunc(h.machines, func(other api.Machine) bool { return other.ID == m.ID })
	if i < 0 {
		return errors.New("it is no longer in the cluster")
	}
	switch now := h.machines[i]; {
	case !isUp(now):
		p, _ := attention.OfMachine(now)
		return errors.New(describe(p))
	case now.Software != version:
		return fmt.Errorf("the cluster sees it with %s, not %s", now.Software, version)
	case !slices.ContainsFunc(h.machines, func(other api.Machine) bool { return other.Leader }):
		return errors.New("the cluster has no leader")
	}
	return nil
}
