package web

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

type unitPage struct {
	api.Unit
	Is       overview.State
	Problems []attention.Problem
	Table    unitTable
	Actions  []actionLink
	Versions []api.UnitVersion
	Text     string
	// Explained is nil unless the unit is pending.
	Explained *api.Explanation
	Reasons   []unitcmd.ReasonGroup

	Filter filter
	Past   past
	At     address
}

func openUnit(v *visit) func() (page, error) {
	name, err := cli.ParseName(v.PathValue("unit"))
	if err != nil {
		return func() (page, error) { return page{}, api.NotFound("%v", err) }
	}
	v.drawn = func() { v.sendLines(v.Context(), v.journalOf(string(name))) }
	used := watchPast(v)
	return func() (page, error) {
		p, err := v.readUnit(name)
		if err != nil {
			return page{}, err
		}
		p.Filter = filterOf(v.Request)
		p.Past = used(name)
		p.At = address(v.URL.Query())
		return newPage(short(name), "unit.html", p), nil
	}
}

func (v *visit) readUnit(name unit.Name) (p unitPage, err error) {
	ctx := v.Context()
	if p.Unit, err = v.client.Unit(ctx, name); err != nil {
		return p, err
	}
	p.Table = v.tableOf([]api.Unit{p.Unit}, "").cut()
	p.Is = p.Table.Counts[0].State
	p.Problems = append(attention.List(nil, []api.Unit{p.Unit}, time.Now()), new(attention.DataLookup).List(ctx, v.client, name)...)
	p.Problems = attention.Mark(ctx, v.client, p.Problems)
	if !p.Known {
		return p, nil
	}
	history, err := v.client.History(ctx, name)
	if err != nil {
		return p, err
	}
	p.Versions = history.Versions
	text, err := v.client.File(ctx, p.Hash)
	if err != nil && api.ExitCode(err) != api.ExitUnknown { // Problems says that it is lost
		return p, err
	}
	p.Text = strings.ToValidUTF8(string(text), "\uFFFD")
	if p.Pending != nil {
		explained, err := v.client.Explain(ctx, api.ExplainRequest{Unit: name})
		if err != nil {
			return p, err
		}
		p.Explained, p.Reasons = &explained, unitcmd.GroupReasons(explained.Machines)
	}
	actions := []string{"start"}
	switch {
	case p.Target != api.TargetLaunched:
	case p.Finished: // start would say that it is launched already
		actions = []string{"restart"}
	default:
		actions = []string{"restart", "stop"}
	}
	if !p.Template {
		p.Actions = v.links(string(name), actions...)
	}
	if slices.ContainsFunc(p.Versions, func(old api.UnitVersion) bool { return !old.Present && !old.Lost }) {
		p.Actions = append(p.Actions, v.links(string(name), "rollback")...)
	}
	return p, nil
}
