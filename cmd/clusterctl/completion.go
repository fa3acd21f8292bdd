package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// completeMax is the longest that a shell waits for names. If the cluster takes
// longer, it is better left alone.
const completeMax = time.Second

// finder finds the completions of a word, for a command that already has some
// arguments. An answer is a name, optionally followed by a tab and a description.
type finder func(ctx context.Context, client *api.Client, args []string, begun string) ([]string, error)

// completeNames makes shells complete the names that commands take, based on their Use.
func completeNames(p *cli.Program, cmd *cobra.Command) {
	for _, inner := range cmd.Commands() {
		if inner.Name() != "lab" { // its machines belong to no cluster yet
			completeNames(p, inner)
		}
	}
	if find := findersOf(cmd); len(find) > 0 && cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			at := min(len(args), len(find)-1)
			files := cobra.ShellCompDirectiveNoFileComp
			if strings.Contains(cmd.Use, "FILE") || strings.Contains(cmd.Use, "FROM") {
				files = cobra.ShellCompDirectiveDefault
			}
			return found(p, find[at], args, begun), files
		}
	}
	for flag, find := range map[string]finder{"machine": findMachines, "set": findSets} {
		_ = cmd.RegisterFlagCompletionFunc(flag, func(_ *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
			return found(p, find, args, begun), cobra.ShellCompDirectiveNoFileComp
		}) // fails for a flag that isn't there
	}
}

// findersOf returns the finders for a command's arguments. The last one also applies to all
// later arguments.
func findersOf(cmd *cobra.Command) (find []finder) {
	for _, word := range strings.Fields(cmd.Use)[1:] {
		switch word = strings.Trim(word, "[]."); {
		case word == "VERSION":
			find = append(find, findVersions)
		case word == "FROM", word == "TO", strings.HasPrefix(word, "UNIT"), word == "PATTERN", word == "TEMPLATE":
			find = append(find, findUnits)
		case strings.HasPrefix(word, "MACHINE"):
			find = append(find, findMachines)
		case word == "NAME" && cmd.Parent().Name() == "secret":
			find = append(find, findSecrets)
		case word == "NAME" && cmd.Parent().Name() == "volume":
			find = append(find, findVolumes)
		default:
			return find
		}
	}
	return find
}

func found(p *cli.Program, find finder, args []string, begun string) []string {
	client, err := p.Client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), completeMax)
	defer cancel()
	all, err := find(ctx, client, args, begun)
	if err != nil {
		return nil // a shell has no place for errors
	}
	return slices.DeleteFunc(all, func(line string) bool {
		name, _, _ := strings.Cut(line, "\t")
		return !strings.HasPrefix(name, begun) || slices.Contains(args, name)
	})
}

func findUnits(ctx context.Context, client *api.Client, _ []string, begun string) (all []string, err error) {
	if cli.IsGlob(begun) {
		return nil, nil
	}
	list, err := client.Units(ctx, strings.ReplaceAll(begun, `\`, `\\`)+"*")
	for _, u := range list.Units {
		name := strings.TrimSuffix(string(u.Name), ".service") // as people write it
		on := output.Map(u.States, func(s api.UnitState) string { return output.MachineOf(&s) })
		state := deploy.ActiveState(u)
		if len(on) > 0 && len(on) <= 3 {
			state += " on " + strings.Join(on, ", ")
		}
		all = append(all, name+"\t"+state)
	}
	return all, err
}

func findMachines(ctx context.Context, client *api.Client, _ []string, _ string) ([]string, error) {
	list, err := client.MachinesUncounted(ctx)
	return output.Map(list.Machines, func(m api.Machine) string { return output.MachineName(m) + "\t" + m.State }), err
}

func findSets(ctx context.Context, client *api.Client, _ []string, _ string) ([]string, error) {
	list, err := api.SetsCall.Do(ctx, client, api.None{})
	return output.Map(list.Sets, func(s api.Set) string { return s.Name }), err
}

func findSecrets(ctx context.Context, client *api.Client, _ []string, _ string) ([]string, error) {
	list, err := client.Secrets(ctx)
	return output.Map(list.Secrets, func(s api.Secret) string { return s.Name }), err
}

func findVolumes(ctx context.Context, client *api.Client, _ []string, _ string) ([]string, error) {
	list, err := client.Volumes(ctx)
	return output.Map(list.Volumes, func(v api.Volume) string { return v.Name }), err
}

// findVersions finds the versions of the first unit among the arguments, the newest first.
func findVersions(ctx context.Context, client *api.Client, args []string, _ string) ([]string, error) {
	name, err := cli.ParseName(args[0])
	if err != nil {
		return nil, err
	}
	history, err := client.History(ctx, name)
	return output.Map(history.Versions, func(v api.UnitVersion) string {
		return strconv.FormatUint(v.Number, 10) + "\t" + strings.Map(phrase.Printable, v.Why)
	}), err
}
