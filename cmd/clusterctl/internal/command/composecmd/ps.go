package composecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// psRow is a replica, with the names of docker's JSON. Name is its unit.
type psRow struct {
	Name, Image, Project, Service, Machine, State, Status, Health, Ports string

	ExitCode   int32
	Publishers []publisher
}

func (c *command) newPs() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ps [SERVICE...]",
		Short:   "List the replicas of services, with their machines and ports",
		Example: "  clusterctl compose ps",
	}
	flags := cmd.Flags()
	known := []string{"running", "paused", "restarting", "exited", "created", "pending", "unknown"}
	all := flags.BoolP("all", "a", false, "also list those that are stopped, and the containers of compose run")
	quiet := flags.BoolP("quiet", "q", false, "print only the names of their units")
	services := flags.Bool("services", false, "print only the names of their services")
	orphans := flags.Bool("orphans", true, "also list the services of other profiles, and those that the files no longer have")
	states := flags.StringArray("status", nil, "only those in this state: "+strings.Join(known, ", "))
	filter := flags.String("filter", "", "status=STATE, as --status")
	format := flags.String("format", "table", "table, json, or a Go template such as '{{.Service}} {{.State}}'")
	ignore(cmd, "no-trunc")
	cmd.RunE = c.onDeployed(func(ctx context.Context, d *deployed) error {
		if *filter != "" {
			*states = append(*states, strings.TrimPrefix(*filter, "status="))
		}
		if i := slices.IndexFunc(*states, func(s string) bool { return !slices.Contains(known, s) }); i >= 0 {
			return cli.UsageError("compose ps: %s is not a state; write one of %s", (*states)[i], strings.Join(known, ", "))
		}
		if *all {
			if err := d.addOneOffs(ctx); err != nil {
				return err
			}
		}
		names := d.chosen()
		if *orphans && len(d.request.Services) == 0 {
			names = d.services()
		}
		shown := slices.DeleteFunc(d.replicas(names...), func(r replica) bool {
			if len(*states) > 0 {
				return !slices.Contains(*states, r.shownState())
			}
			return r.isStopped() && !*all
		})
		if *quiet {
			*format = "{{.Name}}"
		} else if *services {
			*format, shown = "{{.Service}}", cli.Unique(shown, func(r replica) string { return r.service })
		}
		rows, err := c.psRows(ctx, d, shown)
		if err != nil {
			return err
		}
		c.p.Answer(psResult{Replicas: cli.List(rows)})
		return printRows(c.p.Stdout, *format, rows)
	})
	return cmd
}

// addOneOffs adds the copies of compose run to their services. The list of a set leaves them out.
func (d *deployed) addOneOffs(ctx context.Context) error {
	list, err := d.client.Units(ctx, d.name+"-*-run-*.service")
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	for _, u := range list.Units {
		service, described := strings.CutPrefix(u.Description, "compose run ")
		isCopy := described && strings.HasPrefix(string(u.Name), d.name+"-"+strings.ReplaceAll(service, ".", "-"))
		if isCopy && u.Set == d.name && u.Target != api.TargetGone {
			d.units[service] = append(d.units[service], u)
		}
	}
	return nil
}

func (c *command) psRows(ctx context.Context, d *deployed, replicas []replica) (rows []psRow, err error) {
	files := map[unit.Hash]*unit.File{}
	for _, r := range replicas {
		if files[r.Hash] == nil {
			if files[r.Hash], err = d.fileOf(ctx, r); err != nil {
				return nil, err
			}
		}
		row := psRow{Name: strings.TrimSuffix(string(r.Name), ".service"), Image: files[r.Hash].MainImage(r.Name), Project: d.name, Service: r.service,
			Machine: r.on.Hostname, State: r.shownState(), Status: r.status(), Health: r.on.Health, ExitCode: r.exitCode()}
		if r.state() == "running" {
			if row.Publishers, err = d.publishers(ctx, r, files[r.Hash]); err != nil {
				c.p.Warn(err.Error())
			}
		}
		row.Ports = summarizePorts(row.Publishers)
		rows = append(rows, row)
	}
	return rows, nil
}

// exitCode counts a signal as a shell does.
func (r replica) exitCode() int32 {
	switch {
	case slices.Contains([]string{"signal", "core-dump", "oom-kill"}, r.on.Result):
		return 128 | r.on.ExitStatus
	case r.Failure != "": // a job may have left its machine
		return max(r.on.ExitStatus, 1)
	}
	return r.on.ExitStatus
}

// shownState has docker's word for a frozen replica. For other commands, that one still runs.
func (r replica) shownState() string {
	if r.state() == "running" && r.on.Frozen {
		return "paused"
	}
	return r.state()
}

func (r replica) status() string {
	state := r.state()
	word := strings.ToUpper(state[:1]) + state[1:]
	switch {
	case r.shownState() == "paused":
		return "Up (Paused)"
	case state == "running" && r.on.Health != "":
		return "Up (" + strings.Replace(r.on.Health, "starting", "health: starting", 1) + ")"
	case state == "running":
		return "Up"
	case state == "exited", state == "restarting":
		return fmt.Sprintf("%s (%d)", word, r.exitCode())
	case r.Pending != nil:
		return word + ": " + r.Pending.Text
	case state == "pending" && r.on.Reason != "":
		return word + ": " + r.on.Reason
	}
	return word
}

func printRows(w io.Writer, format string, rows []psRow) error {
	if format == "table" {
		return output.PrintList(w, &output.TableFlags{Output: "wide"}, psColumns, rows, nil)
	}
	if format != "json" && (!strings.Contains(format, "{{") || strings.HasPrefix(format, "table")) {
		return cli.UsageError("compose ps: --format %q is not supported; write table, json, or only a template such as '{{.Service}} {{.State}}'", format)
	}
	if format != "json" && len(rows) > 0 {
		template := "template={{range .}}" + strings.ReplaceAll(format, `\t`, "\t") + "\n{{end}}"
		return output.PrintList(w, &output.TableFlags{Output: template}, psColumns, rows, rows)
	}
	for _, row := range rows { // a line for each, as from docker
		if err := json.NewEncoder(w).Encode(row); err != nil {
			return err
		}
	}
	return nil
}

func psColumns(bool) []output.Column[psRow] {
	return []output.Column[psRow]{
		{Name: "name", Cell: func(r psRow) string { return r.Name }},
		{Name: "image", Cell: func(r psRow) string { return r.Image }},
		{Name: "service", Cell: func(r psRow) string { return r.Service }},
		{Name: "machine", Cell: func(r psRow) string { return r.Machine }},
		{Name: "status", Cell: func(r psRow) string { return r.Status }},
		{Name: "ports", Cell: func(r psRow) string { return r.Ports }},
	}
}
