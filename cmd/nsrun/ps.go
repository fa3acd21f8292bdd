package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/container/health"
)

type psOptions struct {
	all, quiet, full, last bool
	filters                []string
	lastN                  int
	format                 string
	health                 func(*runtime.Container) string // starting, healthy, unhealthy or none
}

func psFlags(o *psOptions) []flag {
	return []flag{
		{long: "all", short: 'a', set: boolean(&o.all), about: "also list containers that have ended"},
		{long: "quiet", short: 'q', set: boolean(&o.quiet), about: "ids only"},
		{long: "no-trunc", set: boolean(&o.full), about: "whole ids and commands"},
		{long: "filter", short: 'f', text: list(&o.filters), arg: "KEY=VALUE", about: "name=, id=, label=NAME[=VALUE], status=running|exited|created, health=, exited=CODE, ancestor=IMAGE, network=, volume="},
		{long: "latest", short: 'l', set: boolean(&o.last), about: "only the newest container"},
		{long: "last", short: 'n', text: count(&o.lastN), arg: "N", about: "only the N newest containers"},
		{long: "format", text: text(&o.format), arg: "TEMPLATE", about: "such as {{.Names}}, table {{.ID}}\\t{{.Status}}, or json"},
		{long: "size", short: 's', why: "sizes are not counted; see du"},
	}
}

// reap removes containers that were to be removed at their end, when nobody was there to do it.
func (a *app) reap(verb string) {
	if err := a.dir.Reap(); err != nil {
		fmt.Fprintf(a.stderr, "%s: %s: clean up: %v\n", a.name, verb, err)
	}
}

func (a *app) ps(args []string) error {
	o := &psOptions{}
	rest, err := parse(psFlags(o), args, true)
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return usageError{fmt.Errorf("%s: ps takes no arguments", rest[0])}
	}
	o.health = a.healthStatus
	a.reap("ps")
	a.tidyNetwork()
	all, err := a.dir.List()
	if err != nil {
		return err
	}
	rows, err := o.selectFrom(all)
	if err != nil {
		return err
	}
	if o.format != "" && !o.quiet {
		return a.printContainers(o, rows)
	}
	if o.quiet {
		for _, c := range rows {
			fmt.Fprintln(a.stdout, o.id(c))
		}
		return nil
	}
	w := tabwriter.NewWriter(a.stdout, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "CONTAINER ID\tIMAGE\tCOMMAND\tCREATED\tSTATUS\tPORTS\tNAMES")
	now := time.Now()
	for _, c := range rows {
		row := o.describe(c, now)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", row["ID"], row["Image"], row["Command"], row["RunningFor"], row["Status"], row["Ports"], row["Names"])
	}
	return w.Flush()
}

func (o *psOptions) id(c *runtime.Container) string {
	if o.full || len(c.ID) < 12 {
		return c.ID
	}
	return c.ID[:12]
}

// selectFrom keeps what the flags ask for. Filters of one key are alternatives,
// filters of different keys must all hold, as in docker.
func (o *psOptions) selectFrom(all []*runtime.Container) ([]*runtime.Container, error) {
	wanted := map[string][]string{}
	for _, f := range o.filters {
		key, value, ok := strings.Cut(f, "=")
		if err := checkFilter(key, value, ok); err != nil {
			return nil, usageError{fmt.Errorf("--filter=%s: %w", f, err)}
		}
		wanted[key] = append(wanted[key], value)
	}
	if o.last {
		o.lastN = 1
	}
	ended := o.all || o.lastN > 0 || wanted["status"] != nil || wanted["exited"] != nil
	var rows []*runtime.Container
	for _, c := range all {
		if c.Live == nil && !ended || c.Remove && c.Live == nil {
			continue
		}
		if matchesAny(wanted["name"], func(v string) bool { return nameMatches(c.Name, v) }) &&
			matchesAny(wanted["id"], func(v string) bool { return strings.HasPrefix(c.ID, v) }) &&
			hasLabels(c.Labels, wanted["label"]) &&
			matchesAny(wanted["status"], func(v string) bool { return state(c) == v }) &&
			matchesAny(wanted["health"], func(v string) bool { return o.health(c) == v }) &&
			matchesAny(wanted["exited"], func(v string) bool { return state(c) == "exited" && !c.Ended.IsZero() && strconv.Itoa(c.Code) == v }) &&
			matchesAny(wanted["ancestor"], func(v string) bool { return isOf(c, v) }) &&
			matchesAny(wanted["network"], func(v string) bool { return slices.Contains(networksOf(c), v) }) &&
			matchesAny(wanted["volume"], func(v string) bool { return hasVolume(c, v) }) {
			rows = append(rows, c)
		}
		if o.lastN > 0 && len(rows) == o.lastN {
			break
		}
	}
	return rows, nil
}

// matchesAny is true also when there are no values.
func matchesAny(values []string, match func(string) bool) bool {
	return len(values) == 0 || slices.ContainsFunc(values, match)
}

// hasLabels says whether all of the wanted labels are there; one without a value
// matches any value.
func hasLabels(labels, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(w string) bool { return !labelled(labels, w) })
}

// nameMatches is docker's rule: a part of the name will do, ^ and $ anchor it.
func nameMatches(name, pattern string) bool {
	pattern, start := strings.CutPrefix(pattern, "^")
	pattern = strings.TrimPrefix(pattern, "/")
	pattern, end := strings.CutSuffix(pattern, "$")
	switch {
	case start && end:
		return name == pattern
	case start:
		return strings.HasPrefix(name, pattern)
	case end:
		return strings.HasSuffix(name, pattern)
	}
	return strings.Contains(name, pattern)
}

func state(c *runtime.Container) string {
	switch {
	case c.Running():
		return "running"
	case c.Live != nil:
		return "created"
	}
	return "exited"
}

func (o *psOptions) status(c *runtime.Container, now time.Time) string {
	switch state(c) {
	case "running":
		up := "Up " + image.FormatAge(now.Sub(c.Created))
		switch h := o.health(c); h {
		case noCheck:
			return up
		case string(health.Starting):
			return up + " (health: starting)"
		default:
			return up + " (" + h + ")"
		}
	case "created":
		return "Created"
	}
	if c.Ended.IsZero() {
		return "Exited"
	}
	return fmt.Sprintf("Exited (%d) %s ago", c.Code, image.FormatAge(now.Sub(c.Ended)))
}
