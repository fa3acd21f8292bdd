package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// TestOtherProgramsVerbs types what people know from other programs.
func TestOtherProgramsVerbs(t *testing.T) {
	for _, row := range []struct{ typed, want string }{
		{"enable --now web", `no command "enable"; a unit that was started runs again after every boot: clusterctl start web`},
		{"--now enable db", `no command "enable"; a unit that was started runs again after every boot: clusterctl start db`},
		{"daemon-reload", `no command "daemon-reload"; it is not needed: `},
		{"mask a b", `clusterctl unload a b`},
		{"node drain m1", `no command "node"; see clusterctl machine drain m1`},
		{"logs -f web", `no command "logs"; did you mean compose logs or journal?`},
		{"cordon m1", `did you mean machine cordon?`},
		{"get -o wide pods", `did you mean list-units?`},
		{"deploy", `use clusterctl apply DIRECTORY`},
		{"ssh web", `clusterctl exec -it web sh; on a machine: clusterctl shell HOST`},
		{"scale web=3", `clusterctl scale web@ 3`},
		{"list-units -l", `use --full`},
		{"start --block-attempts=3 web", `--timeout 30s`},
		{"--tunnel=m1 list-units", `use --endpoint ssh://`},
		{"--tunnel m1 list-units", `use --endpoint ssh://`},
		{"cat --block-attempts=3 web", `see clusterctl cat --help`},
		{"cat --new web", `see clusterctl cat --help`}, // and not --key
		{"scale --replicas=3 web@", `the number is an argument`},
		{"list-units --namespace shop", `grouped in applications`},
		{"strat web", `did you mean start?`},
		{"stpo web", `did you mean stop?`},
		{"destory web", `did you mean destroy?`},
		{"stat web", `did you mean start or status?`}, // and not stop
		{"shop web", `did you mean show?`},
		{"relaod web", `did you mean reload?`},
		{"--bogus start db", `unknown flag: --bogus; see clusterctl --help`},
		{"-q", `unknown shorthand flag: 'q' in -q; see clusterctl --help`},
		{"--endpoint unix:///none -x", `unknown shorthand flag: 'x' in -x; see clusterctl --help`},
		{"machine -f paint m1", `machine: no command "paint"; see clusterctl machine --help`},
	} {
		t.Run(row.typed, func(t *testing.T) {
			var out, said bytes.Buffer
			if exit := Run(strings.Fields(row.typed), &out, &said); exit != 2 || !strings.Contains(said.String(), row.want) {
				t.Errorf("exit %d, %s\nwant exit 2 and %q", exit, &said, row.want)
			}
		})
	}
}

// TestNobodyIsTalkedIntoEndingUnits: a typo in a read-only command never leads to a
// command that stops something.
func TestNobodyIsTalkedIntoEndingUnits(t *testing.T) {
	root := newRoot(&cli.Program{})
	for _, looks := range []string{"top", "show", "status", "list-units", "journal", "reload", "explain",
		"cat", "diff", "history", "wait", "names"} {
		for i := range looks {
			for _, typed := range []string{looks[:i] + looks[i+1:], looks[:i] + "x" + looks[i+1:], looks[:i] + "e" + looks[i:]} {
				if typed == "" || slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == typed }) {
					continue
				}
				said := cli.UnknownCommand(root, []string{typed}).Error()
				_, meant, _ := strings.Cut(said, "did you mean ")
				for word := range strings.FieldsSeq(strings.TrimSuffix(meant, "?")) {
					if cli.IsDestructive(word) {
						t.Errorf("%s: %s", typed, said)
					}
				}
			}
		}
	}
}
